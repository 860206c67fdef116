/* Generates test certificates with P-256 keys through the OpenSSL library, so the
 * tests need no external program and no fixture that expires. All functions abort on
 * failure. */
#ifndef HF_TESTS_CLUSTER_CERTS_H
#define HF_TESTS_CLUSTER_CERTS_H

#include <openssl/x509.h>

#include <stdbool.h>

struct test_ca {
    EVP_PKEY *key;
    X509 *cert;
};

struct test_cert {
    const char *name;  /* The DNS subject alternative name. */
    const char *usage; /* The extended key usage, or NULL for none. */
    long from_s;       /* The validity period, relative to now. */
    long to_s;
};

#define TEST_USAGE_BOTH "serverAuth,clientAuth"

/* Creates a self-signed certificate authority. */
void test_ca_init(struct test_ca *ca, const char *name);

/* Frees the authority's key and certificate. */
void test_ca_fini(struct test_ca *ca);

/* Writes the authority's certificate to a PEM file. */
void test_ca_write(const struct test_ca *ca, const char *path);

/* Issues a certificate and writes it and its private key to PEM files. */
void test_ca_issue(const struct test_ca *ca,
                   const struct test_cert *cert,
                   const char *cert_path,
                   const char *key_path);

/* Issues a normal certificate for node id, with both usages and a validity of one
 * day. */
void test_ca_issue_node(const struct test_ca *ca,
                        unsigned id,
                        const char *cert_path,
                        const char *key_path);

#endif
