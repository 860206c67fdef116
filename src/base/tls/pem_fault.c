/* Lets OpenSSL's decoders name the format of a file. Nothing is converted. */
#include "base/tls/pem_fault.h"

#include "base/file.h"
#include "base/text_file.h"

#include <openssl/err.h>
#include <openssl/pkcs12.h>
#include <openssl/x509.h>

#include <string.h>
#include <sys/stat.h>

static constexpr size_t FILE_MAX_BYTES = 1 << 20;

bool
pem_is_encrypted(const char *pem)
{
    return strstr(pem, "BEGIN ENCRYPTED PRIVATE KEY") != NULL ||
           strstr(pem, "Proc-Type: 4,ENCRYPTED") != NULL;
}

static const char *
find_binary_format(const struct bytes *file)
{
    const uint8_t *at[] = {file->data, file->data, file->data};
    (void)ERR_set_mark();
    X509 *cert = d2i_X509(NULL, &at[0], (long)file->size);
    PKCS12 *archive = d2i_PKCS12(NULL, &at[1], (long)file->size);
    EVP_PKEY *key = d2i_AutoPrivateKey(NULL, &at[2], (long)file->size);
    (void)ERR_pop_to_mark();
    const char *fault =
        cert != NULL      ? "the file is DER, not PEM: convert it with 'openssl x509 -inform DER'"
        : archive != NULL ? "the file is PKCS#12, not PEM: convert it with 'openssl pkcs12 -nodes'"
        : key != NULL     ? "the file is DER, not PEM: convert it with 'openssl pkey -inform DER'"
                          : NULL;
    X509_free(cert);
    PKCS12_free(archive);
    EVP_PKEY_free(key);
    return fault;
}

const char *
pem_find_fault(const char *path, bool is_key)
{
    struct bytes file = {.is_secret = true};
    struct stat info;
    const char *fault = NULL;
    /* A pipe cannot be read a second time. */
    if (stat(path, &info) == 0 && S_ISREG(info.st_mode) &&
        file_read(path, FILE_MAX_BYTES, &file) == ST_OK) {
        fault = find_binary_format(&file);
        if (fault == NULL && text_file_clean(&file) != ST_OK)
            fault = text_file_error(ST_INVALID);
        if (fault == NULL && is_key && pem_is_encrypted((const char *)file.data))
            fault = PEM_FAULT_ENCRYPTED;
    }
    bytes_fini(&file);
    return fault;
}
