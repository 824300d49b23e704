#include "tools/cli/common/trace_file.h"

#include <cstdio>

#include "sim/base/file_io.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/file_extension.h"
#include "sim/trace/chrome_trace.h"
#include "sim/trace/compare_traces.h"

namespace stepcast::cli {
namespace {

/// This many ops take about 150 MB, which Perfetto opens within a browser's memory limit.
constexpr std::size_t kMostTracedOps = 700'000;

void write(const std::string& text, const std::string& file) {
  if (has_extension(file, ".gz"))
    write_gzip_file(file, text);
  else
    write_text_file_atomically(file, text);
}

}  // namespace

void write_trace_file(const Job& job, const Trace& trace,
                      const std::vector<std::vector<Bytes>>& memory_by_program,
                      const std::string& file, bool all_ops) {
  const std::set<Rank> outlined =
      all_ops ? std::set<Rank>{} : ranks_to_outline(trace, kMostTracedOps);
  write(chrome_trace(job, trace, memory_by_program, outlined), file);
  std::fprintf(stderr, "trace of %s ops: %s (open it at https://ui.perfetto.dev)\n",
               with_thousands(static_cast<double>(trace.spans.size())).c_str(), file.c_str());
  if (!outlined.empty())
    std::fprintf(stderr,
                 "To keep the file small, it has only the passes, layers and memory of %s.\n"
                 "--trace-all writes the ops of every rank.\n",
                 counted(std::ssize(outlined), "rank").c_str());
}

void write_both_traces(const Job& job, const Trace& a, const Trace& b, const std::string& name_a,
                       const std::string& name_b, const std::string& file) {
  const TraceFile first = parse_trace(chrome_trace(job, a, {}), name_a),
                  second = parse_trace(chrome_trace(job, b, {}), name_b);
  write(side_by_side(first, second, name_a, name_b), file);
  std::fprintf(stderr, "%s and %s: %s (open it at https://ui.perfetto.dev)\n", name_a.c_str(),
               name_b.c_str(), file.c_str());
}

}  // namespace stepcast::cli
