/* Converts an XML response of AWS to JSON, so that all responses are read in the same way. */
#ifndef HF_CTL_TRANSPORT_AWS_XML_H
#define HF_CTL_TRANSPORT_AWS_XML_H

#include "base/bytes.h"

/* Appends the root element as a JSON value. An element without children becomes a string. One whose
 * children are named "member" or "entry" becomes an array, and any other one an object. Returns false
 * if the XML is malformed, is too deep or has a document type. */
bool aws_xml_to_json(struct slice xml, struct bytes *out) MUST_USE;

#endif
