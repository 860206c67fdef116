/* The form in which lists show a client's address. */
#ifndef HF_RPC_SHOWN_ADDRESS_H
#define HF_RPC_SHOWN_ADDRESS_H

#include "base/bytes.h"

#include <string.h>

/* Returns the address without the port 0, which means that a proxy has reported no port. */
static inline struct slice
shown_address(const char *address)
{
    size_t size = strlen(address);
    return slice_of(address, size > 2 && strcmp(address + size - 2, ":0") == 0 ? size - 2 : size);
}

#endif
