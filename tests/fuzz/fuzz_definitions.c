/* Fuzzes the reader of definitions files. An error must name a line of the input. An accepted file
 * must survive printing and reading, and its objects must become valid requests. */
#include "base/text/text.h"
#include "ctl/commands/definitions/definitions_file.h"

#include "fuzz.h"

static void
check_printing(const struct definitions *file)
{
    struct definitions again = {.count = 0};
    struct bytes first = {0}, second = {0};
    struct json_tree_error error;
    json_tree_print(&file->root, true, &first);
    require(definitions_parse(slice_of(first.data, first.size), &again, &error));
    json_tree_print(&again.root, true, &second);
    require(again.count == file->count);
    require(slice_equal(slice_of(first.data, first.size), slice_of(second.data, second.size)));
    definitions_fini(&again);
    bytes_fini(&first);
    bytes_fini(&second);
}

static void
check_item(const struct definitions *file, const struct definition *d)
{
    struct bytes request = {0};
    struct json_tree_error error;
    struct json_writer w;
    struct json_node item;
    require(definitions_find(file, d) == d->node);
    json_write_begin(&w, &request);
    definition_put_item(file, d, &w);
    require(json_tree_parse(slice_of(request.data, request.size), SIZE_MAX, &item, &error) ==
            ST_OK);
    const char *name = d->section->is_list ? "" : d->node->key; /* The leader names a binding. */
    require(strcmp(json_tree_get(&item, "name")->text, name) == 0);
    json_tree_fini(&item);
    bytes_fini(&request);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct definitions file = {.count = 0};
    struct json_tree_error error;
    size_t lines = 1;
    for (size_t i = 0; i < size; i++)
        lines += data[i] == '\n';
    if (definitions_parse(slice_of(data, size), &file, &error)) {
        check_printing(&file);
    } else {
        require(error.line >= 1 && error.line <= lines);
        require(error.text[0] != '\0' && utf8_is_valid(slice_from_text(error.text)));
    }
    for (size_t i = 0; i < file.count; i++)
        check_item(&file, &file.items[i]);
    definitions_fini(&file);
    return 0;
}
