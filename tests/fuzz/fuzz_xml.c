/* Fuzzes protocol/http/xml. An accepted document must respect the limits, and its text
 * must be UTF-8 that is valid in XML and survives a round trip. */
#include "base/text/text.h"
#include "protocol/http/xml.h"
#include "tests/fuzz/fuzz.h"

static void
check_element(const struct xml_element *e)
{
    struct bytes out = {0};
    struct xml_document again;
    require(e->depth < XML_LEVELS && e->name.size > 0);
    require(utf8_is_valid(e->text) && xml_can_carry(e->text));
    xml_put_element(&out, "a", e->text);
    require(xml_read(slice_of(out.data, out.size), &again) == ST_OK);
    require(again.count == 1 && slice_equal(again.elements[0].text, e->text));
    xml_document_fini(&again);
    bytes_fini(&out);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct xml_document d;
    if (xml_read(slice_of(data, size), &d) != ST_OK) {
        require(d.elements == NULL && d.text.data == NULL);
        return 0;
    }
    require(d.count >= 1 && d.count <= XML_ELEMENTS && d.elements[0].depth == 0);
    require(d.text.size <= size);
    for (size_t i = 0; i < d.count; i++) {
        require(i == 0 ||
                (d.elements[i].depth >= 1 && d.elements[i].depth <= d.elements[i - 1].depth + 1));
        if (i < 16)
            check_element(&d.elements[i]);
    }
    xml_document_fini(&d);
    return 0;
}
