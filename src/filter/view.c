/* Implements the view of a message. match.c creates its tables when it needs them. */
#include "filter/view.h"

#include "filter/fields.h"

void
filter_view_init(struct filter_view *view, struct message_source source)
{
    size_t size = source.body.size + source.attributes.size;
    *view = (struct filter_view){
        .source = source,
        .steps_left = VIEW_STEPS + VIEW_STEPS_PER_BYTE * (int64_t)size,
    };
}

void
filter_view_fini(struct filter_view *view)
{
    fields_free(view->attributes);
    fields_free(view->body);
}
