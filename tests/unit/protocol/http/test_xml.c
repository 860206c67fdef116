/* Tests the XML writer and reader. Written text must round-trip, and the reader must
 * refuse malformed or oversized documents. */
#include "protocol/http/xml.h"

#include "tests/unit/protocol/http/suites.h"

START_TEST(escaped_text_round_trips)
{
    struct slice text = LITERAL("a<b> & \"c\"\r\n\t'\xc5\xbe' ]]> &amp;");
    struct bytes out = {0};
    xml_put_element(&out, "Body", text);
    ck_assert_str_eq(text_of(&out), "<Body>a&lt;b&gt; &amp; &quot;c&quot;&#13;\n\t'\xc5\xbe"
                                    "' ]]&gt; &amp;amp;</Body>");
    struct xml_document d;
    ck_assert_int_eq(xml_read(slice_of(out.data, out.size), &d), ST_OK);
    ck_assert_uint_eq(d.count, 1);
    ck_assert_slice_eq(d.elements[0].text, text);
    xml_document_fini(&d);
    bytes_fini(&out);
}
END_TEST

START_TEST(characters_invalid_in_xml_are_detected_and_replaced)
{
    ck_assert(xml_can_carry(LITERAL("")));
    ck_assert(xml_can_carry(LITERAL("\t\r\n \x7f \xef\xbf\xbd")));
    ck_assert(!xml_can_carry(LITERAL("a\0")));
    ck_assert(!xml_can_carry(LITERAL("\x1b[0m")));
    ck_assert(!xml_can_carry(LITERAL("a\xef\xbf\xbe")));
    uint8_t text[100];
    for (size_t at = 0; at + 3 <= sizeof text; at++) {
        memset(text, 'x', sizeof text);
        memcpy(text + at, "\xef\xbf\xbd", 3);
        ck_assert(xml_can_carry(slice_of(text, sizeof text)));
        text[at + 2] = 0xbe;
        ck_assert(!xml_can_carry(slice_of(text, sizeof text)));
        memcpy(text + at, "xx\x1f", 3);
        ck_assert(!xml_can_carry(slice_of(text, sizeof text)));
    }
    struct bytes out = {0};
    xml_put_text(&out, LITERAL("\1a\xef\xbf\xbf<"));
    ck_assert_str_eq(text_of(&out), "\xef\xbf\xbd"
                                    "a\xef\xbf\xbd&lt;");
    bytes_clear(&out);
    xml_put_number(&out, "N", 18446744073709551615u);
    ck_assert_str_eq(text_of(&out), "<N>18446744073709551615</N>");
    bytes_fini(&out);
}
END_TEST

START_TEST(elements_come_in_order_with_their_depth_and_text)
{
    struct xml_document d;
    ck_assert_int_eq(xml_read(LITERAL("\xef\xbb\xbf<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"
                                      "<!-- hello --><m:Messages xmlns:m='x' a='b'>\n"
                                      " <Message> <Body> a&#x41;&#66;&lt;<![CDATA[<&]]>c </Body>\n"
                                      " <Empty/></Message><Message/></m:Messages>\n"),
                              &d),
                     ST_OK);
    static const struct {
        uint8_t depth;
        const char *name;
    } wanted[] = {{0, "Messages"}, {1, "Message"}, {2, "Body"}, {2, "Empty"}, {1, "Message"}};
    ck_assert_uint_eq(d.count, COUNT_OF(wanted));
    for (size_t i = 0; i < d.count; i++) {
        ck_assert_uint_eq(d.elements[i].depth, wanted[i].depth);
        ck_assert_slice_eq(d.elements[i].name, slice_from_text(wanted[i].name));
        ck_assert(!d.elements[i].is_mixed);
    }
    ck_assert_slice_eq(d.elements[2].text, LITERAL(" aAB<<&c "));
    ck_assert_uint_eq(d.elements[3].text.size, 0);
    xml_document_fini(&d);
}
END_TEST

START_TEST(mixed_content_is_detected)
{
    static const char *const mixed[] = {"<a>x<b/></a>", "<a><b/>x</a>", "<a> <b/> <b/>x<b/></a>"};
    for (size_t i = 0; i < COUNT_OF(mixed); i++) {
        struct xml_document d;
        ck_assert_int_eq(xml_read(slice_from_text(mixed[i]), &d), ST_OK);
        ck_assert(d.elements[0].is_mixed);
        ck_assert(!d.elements[1].is_mixed);
        xml_document_fini(&d);
    }
}
END_TEST

static enum status
status_of(struct slice text)
{
    struct xml_document d;
    enum status status = xml_read(text, &d);
    if (status != ST_OK)
        ck_assert(d.elements == NULL && d.count == 0 && d.text.data == NULL);
    xml_document_fini(&d);
    return status;
}

START_TEST(malformed_xml_and_doctypes_are_refused)
{
    static const char *const wrong[] = {
        "",
        " ",
        "x",
        "<a>",
        "<a></b>",
        "<a/><b/>",
        "<a/>x",
        "<a b=1/>",
        "<a b='1' b='2'/>",
        "<a>&nbsp;</a>",
        "<a>&#0;</a>",
        "<a>&#1;</a>",
        "<a>\1</a>",
        "<a>\xff</a>",
        "<a>\xc0\x80</a>",
        "<a>]]></a>",
        "<a><!-- -- --></a>",
        "<?xml version='1.0'?><?xml version='1.0'?><a/>",
        "<!DOCTYPE a><a/>",
        "<!DOCTYPE a SYSTEM 'file:///etc/passwd'><a/>",
        "<!DOCTYPE a [<!ENTITY b 'bb'><!ENTITY c '&b;&b;&b;'>]><a>&c;</a>",
    };
    for (size_t i = 0; i < COUNT_OF(wrong); i++)
        ck_assert_msg(status_of(slice_from_text(wrong[i])) == ST_INVALID, "\"%s\" was accepted",
                      wrong[i]);
    ck_assert_int_eq(status_of(LITERAL("<a>\0</a>")), ST_INVALID);
    ck_assert_int_eq(status_of(LITERAL("\xff\xfe<\0a\0/\0>\0")), ST_INVALID);
}
END_TEST

START_TEST(depth_and_element_count_are_limited)
{
    for (size_t levels = XML_LEVELS; levels <= 100000; levels *= 80) {
        struct bytes text = {0};
        for (size_t i = 0; i < levels; i++)
            bytes_put_text(&text, "<a>");
        for (size_t i = 0; i < levels; i++)
            bytes_put_text(&text, "</a>");
        ck_assert_int_eq(status_of(slice_of(text.data, text.size)),
                         levels == XML_LEVELS ? ST_OK : ST_INVALID);
        bytes_fini(&text);
    }
    for (size_t count = XML_ELEMENTS; count <= XML_ELEMENTS + 1; count++) {
        struct bytes text = {0};
        bytes_put_text(&text, "<a>");
        for (size_t i = 1; i < count; i++)
            bytes_put_text(&text, "<b/>");
        bytes_put_text(&text, "</a>");
        ck_assert_int_eq(status_of(slice_of(text.data, text.size)),
                         count == XML_ELEMENTS ? ST_OK : ST_RANGE);
        bytes_fini(&text);
    }
}
END_TEST

START_TEST(attributes_have_their_limit)
{
    static const unsigned counts[] = {XML_ATTRIBUTES, XML_ATTRIBUTES + 1, 100000};
    for (size_t k = 0; k < COUNT_OF(counts); k++) {
        struct bytes text = {0};
        bytes_put_text(&text, "<a");
        for (unsigned i = 0; i < counts[k]; i++)
            bytes_printf(&text, " b%u=''", i);
        bytes_put_text(&text, "/>");
        mem_fail_at(0);
        ck_assert_int_eq(status_of(slice_of(text.data, text.size)), k == 0 ? ST_OK : ST_INVALID);
        /* The number of allocations is bounded. */
        ck_assert_uint_lt(mem_fail_at(0), 2 * XML_ATTRIBUTES);
        bytes_fini(&text);
    }
}
END_TEST

START_TEST(long_text_is_read_completely)
{
    for (int is_cdata = 0; is_cdata <= 1; is_cdata++) {
        struct bytes text = {0};
        struct xml_document d;
        bytes_put_text(&text, is_cdata ? "<a><![CDATA[" : "<a>");
        for (int i = 0; i < 100000; i++)
            bytes_put_text(&text, is_cdata ? "\xc3\xa4<" : "\xc3\xa4&#60;");
        bytes_put_text(&text, is_cdata ? "]]></a>" : "</a>");
        ck_assert_int_eq(xml_read(slice_of(text.data, text.size), &d), ST_OK);
        ck_assert_uint_eq(d.elements[0].text.size, 300000);
        xml_document_fini(&d);
        bytes_fini(&text);
    }
}
END_TEST

START_TEST(allocation_failure_leaks_nothing)
{
    struct slice text = LITERAL("<a b='c'><d>e</d><f/></a>");
    mem_fail_at(0);
    ck_assert_int_eq(status_of(text), ST_OK);
    uint64_t calls = mem_fail_at(0);
    ck_assert_uint_gt(calls, 0);
    for (uint64_t nth = 1; nth <= calls; nth++) {
        mem_fail_at(nth);
        enum status status = status_of(text);
        mem_fail_at(0);
        ck_assert_int_eq(status, ST_NOMEM);
    }
}
END_TEST

Suite *
suite_xml(void)
{
    const TTest *const tests[] = {
        escaped_text_round_trips,
        characters_invalid_in_xml_are_detected_and_replaced,
        elements_come_in_order_with_their_depth_and_text,
        mixed_content_is_detected,
        malformed_xml_and_doctypes_are_refused,
        depth_and_element_count_are_limited,
        attributes_have_their_limit,
        long_text_is_read_completely,
        allocation_failure_leaks_nothing,
    };
    return suite_of("xml", tests, COUNT_OF(tests));
}
