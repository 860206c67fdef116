/* Formats floating-point numbers in a time that does not depend on their magnitude. Any thread. */
#ifndef HF_BASE_TEXT_FLOAT_TEXT_H
#define HF_BASE_TEXT_FLOAT_TEXT_H

#include <stdbool.h>

#define FLOAT_TEXT_BYTES 40

/* Writes a text that parses to the same double or, if is_single is true, to the same float. A short
 * decimal such as 0.1 stays short, unless it is very large or very small. Returns false if the
 * number is not finite. The text is then that of "%g". */
bool float_text_format(double number, bool is_single, char out[FLOAT_TEXT_BYTES]);

#endif
