/* Reads the words and headers that bindings compare. The plain matcher (bindings.c) and the index
 * (binding_index.c) share these definitions. It is private to src/filter. */
#ifndef HF_FILTER_BINDING_PARTS_H
#define HF_FILTER_BINDING_PARTS_H

#include "encoding/amqp091_table.h"
#include "filter/view.h"

/* Reading this many bytes of words or table entries is one step (filter/view.h). */
#define SCAN_STEP_BYTES 4

/* Reads the word at offset *at, and advances *at. Returns false if there is none. */
static inline bool
next_word(struct slice key, size_t *at, struct slice *ret_word)
{
    size_t end = *at;
    if (key.size == 0 || end > key.size)
        return false;
    while (end < key.size && key.data[end] != '.')
        end++;
    *ret_word = slice_of(key.data + *at, end - *at);
    *at = end + 1;
    return true;
}

/* Returns true if the word consists of this one character. */
static inline bool
is_symbol(struct slice word, char symbol)
{
    return word.size == 1 && word.data[0] == symbol;
}

/* The bits of a mode, which stands for a value of "x-match". */
enum { HEADERS_ANY = 1, HEADERS_WITH_X = 2, HEADERS_INVALID = 4 };

/* Returns the mode of a headers binding. */
uint8_t bindings_header_mode(struct slice arguments);

/* Returns true if a headers binding compares its argument of this name with the message. */
static inline bool
is_criterion(struct slice name, uint8_t mode)
{
    return mode & HEADERS_WITH_X ? !slice_equal_text(name, "x-match")
                                 : !slice_begins_with(name, "x-");
}

/* A position in the headers of a message, or in the attributes of one from another protocol. */
struct header_cursor {
    struct slice rest;
    size_t index;
};

/* Returns a cursor before the first header of the view's message. */
struct header_cursor bindings_headers(struct filter_view *view);
/* Reads the next header, which is valid until filter_view_fini(). Returns false at the end, or if
 * the view has reached its work limit. */
bool
bindings_next_header(struct filter_view *view, struct header_cursor *at, struct amqp091_field *ret);

#endif
