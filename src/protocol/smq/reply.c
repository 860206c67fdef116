/* Writes the common parts of SMQ responses: the headers, the root element with its
 * namespace, and errors. */
#include "protocol/smq/internal.h"

void
smq_reply_put_host(const struct smq_response_state *a, struct bytes *out)
{
    bytes_put_text(out, a->saved.is_tls ? "https://" : "http://");
    xml_put_text(out, a->host);
}

/* Appends the request id, which is 24 hexadecimal digits: the exchange's random number
 * followed by the connection id. */
static void
put_request_id(const struct smq_response_state *a, struct bytes *out)
{
    bytes_printf(out, "%016llX%08X", (unsigned long long)a->saved.random, (unsigned)a->x->conn);
}

void
smq_reply_begin(struct smq_response_state *a, unsigned status, bool has_body)
{
    struct bytes *headers = &a->x->response.headers;
    a->x->response.status = status;
    bytes_put_text(headers, "x-mns-request-id: ");
    put_request_id(a, headers);
    bytes_put_text(headers, "\r\nx-mns-version: 2015-06-06\r\n");
    if (!has_body)
        return;
    bytes_put_text(headers, "Content-Type: text/xml;charset=utf-8\r\n");
    bytes_put_text(&a->x->response.body, "<?xml version=\"1.0\" encoding=\"utf-8\"?>\n");
}

void
smq_reply_open(struct smq_response_state *a, const char *name)
{
    bytes_printf(&a->x->response.body, "<%s xmlns=\"" SMQ_NAMESPACE "\">", name);
}

void
smq_reply_close(struct smq_response_state *a, const char *name)
{
    bytes_printf(&a->x->response.body, "</%s>\n", name);
}

void
smq_reply_fault(struct smq_response_state *a, const struct smq_fault *fault)
{
    struct bytes *body = &a->x->response.body;
    smq_reply_begin(a, smq_code_status(fault->code), true);
    smq_reply_open(a, "Error");
    xml_put_element(body, "Code", slice_from_text(smq_code_name(fault->code)));
    xml_put_element(body, "Message", slice_from_text(smq_fault_text(fault)));
    bytes_put_text(body, "<RequestId>");
    put_request_id(a, body);
    bytes_put_text(body, "</RequestId><HostId>");
    smq_reply_put_host(a, body);
    bytes_put_text(body, "</HostId>");
    smq_reply_close(a, "Error");
}
