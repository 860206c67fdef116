/* Identifies a certificate or other data by its SHA-256 digest. */
#ifndef HF_BASE_FINGERPRINT_H
#define HF_BASE_FINGERPRINT_H

#include "base/bytes.h"

struct x509_st;

struct fingerprint {
    char text[65]; /* Lowercase hexadecimal digits. */
};

/* Returns the fingerprint of cert. Its text is empty if memory runs out. */
struct fingerprint fingerprint_of(const struct x509_st *cert);

/* Returns the first 8 bytes of the SHA-256 of data, as get_u64() reads them. */
uint64_t fingerprint_short(struct slice data);

#endif
