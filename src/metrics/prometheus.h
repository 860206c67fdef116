/* Writes the Prometheus text exposition format 0.0.4 to a buffer.
 *   # HELP name text
 *   # TYPE name counter
 *   name{label="value"} 1
 *
 * All samples of a metric family must directly follow its header. Call prom_family()
 * first. For each sample, call prom_begin(), add any labels, and finish with a value
 * function such as prom_u64(). */
#ifndef HF_METRICS_PROMETHEUS_H
#define HF_METRICS_PROMETHEUS_H

#include "base/bytes.h"
#include "base/histogram.h"

#define PROM_CONTENT_TYPE "text/plain; version=0.0.4; charset=utf-8"

enum prom_type {
    PROM_COUNTER,
    PROM_GAUGE,
    PROM_HISTOGRAM,
};

struct prom {
    struct bytes *out; /* Borrowed. */
    const char *name;  /* The name of the current family. Borrowed. */
    bool has_labels;   /* True if the current sample has a label. */
};

/* Starts a family by writing its HELP and TYPE lines. name must match [a-z_]+, must end
 * in _total for a counter, and must remain valid until the next family. help must be a
 * single line. */
void prom_family(struct prom *p, const char *name, enum prom_type type, const char *help);

/* Starts a sample of the current family. */
void prom_begin(struct prom *p);
/* Adds a label to the current sample. value can contain any character and is
 * escaped. */
void prom_label(struct prom *p, const char *key, const char *value);

/* Adds a label with a numeric value to the current sample. */
void prom_label_u64(struct prom *p, const char *key, uint64_t value);
/* Ends the current sample with an unsigned value. */
void prom_u64(struct prom *p, uint64_t value);

/* Ends the current sample with a signed value. */
void prom_i64(struct prom *p, int64_t value);

/* Ends the current sample with ms converted to seconds. */
void prom_seconds_of_ms(struct prom *p, uint64_t ms);

/* Ends the current sample with ms, which can be negative, converted to seconds. */
void prom_signed_seconds_of_ms(struct prom *p, int64_t ms);

/* Ends the current sample with us converted to seconds. */
void prom_seconds_of_us(struct prom *p, uint64_t us);

/* Writes a complete family that has one sample and no labels. */
void prom_single(
    struct prom *p, const char *name, enum prom_type type, const char *help, uint64_t value);
/* Writes the buckets, sum and count of the current histogram family, without additional
 * labels. */
void prom_histogram(struct prom *p, const struct histogram *h);

#endif
