/* Recognizes the certificates that `setup` has issued, by their comment or by their CA. */
#include "ctl/commands/setup/setup_issuer.h"

#include "base/tls/cert.h"
#include "base/tls/validity.h"
#include "ctl/commands/setup/setup_bundle.h"

#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <fnmatch.h>
#include <string.h>

/* The common names that setup_dir.c gives to its CAs. */
#define GENERATED_CA_PATTERN   "Holdfast ?*[ -]ca"
/* The number of extensions in a certificate that holdfastctl has issued without a comment. */
#define UNCOMMENTED_EXTENSIONS 6
/* Issuers backdate a certificate by up to this time, so a smaller difference shows no order. */
#define BACKDATING_SECS        3600

static bool
has_generated_ca(const X509 *cert)
{
    char name[CERT_COMMON_BYTES + 1];
    return X509_NAME_get_text_by_NID(X509_get_issuer_name(cert), NID_commonName, name,
                                     sizeof name) > 0 &&
           fnmatch(GENERATED_CA_PATTERN, name, 0) == 0;
}

/* Returns true if `setup` has issued cert. is_from_own_ca states whether its issuer is a CA with
 * which `setup` signs. That decides for a certificate without a comment, unless it is still valid
 * and has other extensions than holdfastctl writes. */
static bool
is_from_setup(X509 *cert, bool is_from_own_ca)
{
    ASN1_IA5STRING *comment = X509_get_ext_d2i(cert, NID_netscape_comment, NULL, NULL);
    if (comment == NULL)
        return is_from_own_ca && (X509_cmp_current_time(X509_get0_notAfter(cert)) <= 0 ||
                                  (X509_get_ext_count(cert) == UNCOMMENTED_EXTENSIONS &&
                                   X509_get_key_usage(cert) == KU_DIGITAL_SIGNATURE));
    bool is_own = slice_equal_text(
        slice_of(ASN1_STRING_get0_data(comment), (size_t)ASN1_STRING_length(comment)),
        SETUP_ISSUER_COMMENT);
    ASN1_IA5STRING_free(comment);
    return is_own;
}

static bool
is_successor(const X509 *cert, const X509 *of)
{
    struct validity later = validity_of(cert);
    struct validity earlier = validity_of(of);
    return later.begins_secs > earlier.begins_secs + BACKDATING_SECS &&
           later.ends_secs > earlier.ends_secs;
}

bool
setup_may_replace_certificate(const char *installed_pem, const char *new_pem)
{
    X509 *installed = setup_read_certificate(installed_pem);
    X509 *fresh = setup_read_certificate(new_pem);
    bool is_supplied = !is_from_setup(fresh, has_generated_ca(fresh));
    bool may_replace;
    if (installed == NULL) {
        may_replace = is_supplied || strstr(installed_pem, "PRIVATE KEY-----") == NULL;
    } else {
        bool has_same_ca = !is_supplied && X509_issuer_name_cmp(installed, fresh) == 0;
        may_replace = is_from_setup(installed, has_same_ca || has_generated_ca(installed)) ||
                      (is_supplied && !is_successor(installed, fresh));
    }
    X509_free(installed);
    X509_free(fresh);
    return may_replace;
}

static bool
has_other_ca(const char *pem)
{
    BIO *in = BIO_new_mem_buf(pem, -1);
    bool is_found = false;
    for (X509 *ca; !is_found && (ca = PEM_read_bio_X509(in, NULL, cert_no_password_cb, NULL));) {
        is_found = !has_generated_ca(ca);
        X509_free(ca);
    }
    BIO_free(in);
    return is_found;
}

bool
setup_may_replace_cas(const char *installed_pem, const char *new_pem)
{
    return !has_other_ca(installed_pem) || has_other_ca(new_pem);
}
