/* Formats floating-point numbers in a time that hardly depends on their magnitude. Any thread. */
#ifndef HF_BASE_TEXT_FLOAT_TEXT_H
#define HF_BASE_TEXT_FLOAT_TEXT_H

#include <stdbool.h>

#define FLOAT_TEXT_BYTES 40

/* Writes a double like "%.15g" if that text parses to the same value, and otherwise like "%.17g".
 * If is_single is true, the number is a float, and the precisions are 6 and 9. Returns false if the
 * number is not finite. */
bool float_text_format(double number, bool is_single, char out[FLOAT_TEXT_BYTES]);

#endif
