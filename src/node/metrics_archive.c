/* Metrics: this node's archive files. */
#include "node/metrics.h"
#include "wire/prometheus.h"

void
metrics_put_archives(struct prom *p, const struct metrics *m)
{
    const struct archive_status *a = &m->archive;
    prom_single(p, "holdfast_archive_file_bytes", PROM_GAUGE,
                "Size of this node's archive files.", a->report.file_bytes);
    prom_single(p, "holdfast_archive_room_bytes", PROM_GAUGE,
                "How much of archives this node's disk can keep; 0 without topics.",
                a->report.room_bytes);
    prom_single(p, "holdfast_archive_missing_segments", PROM_GAUGE,
                "Segments that this node has yet to fetch.", a->report.missing);
    prom_single(p, "holdfast_archive_lost_segments", PROM_GAUGE,
                "Segments that no member has whole.", a->report.lost);
    prom_single(p, "holdfast_archive_written_bytes_total", PROM_COUNTER,
                "Bytes written from the log to archive files.", a->written_bytes_total);
    prom_single(p, "holdfast_archive_fetched_bytes_total", PROM_COUNTER,
                "Bytes written to archive files that came from other nodes.",
                a->fetched_bytes_total);
    prom_single(p, "holdfast_archive_damaged_total", PROM_COUNTER,
                "Archive files that were not what the catalogue says.",
                a->damaged_total);
    prom_single(p, "holdfast_archive_evicted_total", PROM_COUNTER,
                "Archive files removed because this node's disk was nearly full.",
                a->evicted_total);
    prom_single(p, "holdfast_archive_shed_bytes_total", PROM_COUNTER,
                "Bytes that this node, as the leader, dropped for lack of room.",
                m->archive_shed_bytes);
}
