/* Creates self-signed certificates for tests. */
#ifndef TEST_NET_CERTIFICATE_H
#define TEST_NET_CERTIFICATE_H

/* Writes cert.pem and key.pem to dir, with a validity from days_from to days_to days
 * after the current time. */
void certificate_make(const char *dir, int days_from, int days_to);

#endif
