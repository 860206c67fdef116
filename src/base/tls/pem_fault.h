/* Says why OpenSSL cannot read a certificate or a key, where its own error does not. Any thread. */
#ifndef HF_BASE_TLS_PEM_FAULT_H
#define HF_BASE_TLS_PEM_FAULT_H

#define PEM_FAULT_ENCRYPTED "the key is encrypted: decrypt it with 'openssl pkey'"

/* Returns true if the PEM text contains an encrypted private key. */
bool pem_is_encrypted(const char *pem);

/* Returns a static text with the cause and the remedy if the file is DER, PKCS#12 or not UTF-8, or
 * if is_key is true and the key is encrypted. Returns NULL for any other file, and for one that
 * cannot be read. Leaves OpenSSL's error queue as it is. */
const char *pem_find_fault(const char *path, bool is_key);

#endif
