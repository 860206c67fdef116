/* Identifies a certificate by its SHA-256 digest. */
#ifndef HF_BASE_FINGERPRINT_H
#define HF_BASE_FINGERPRINT_H

struct x509_st;

struct fingerprint {
    char text[65]; /* Lowercase hexadecimal digits. */
};

/* Returns the fingerprint of cert. Its text is empty if memory runs out. */
struct fingerprint fingerprint_of(const struct x509_st *cert);

#endif
