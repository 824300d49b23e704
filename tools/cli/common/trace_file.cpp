#include "tools/cli/common/trace_file.h"

#include "sim/base/file_io.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/file_extension.h"
#include "sim/trace/chrome_trace.h"
#include "sim/trace/compare_traces.h"
#include "tools/cli/commands.h"

namespace stepcast::cli {
namespace {

/// This many ops take about 150 MB, which Perfetto opens within a browser's memory limit.
constexpr std::size_t kMostTracedOps = 700'000;

}  // namespace

void write_timeline(const std::string& text, const std::string& file, const std::string& label) {
  has_extension(file, ".gz") ? write_output(file, gzipped(text), "") : write_output(file, text, "");
  print_about_files(label + ": " + file + " (open it at https://ui.perfetto.dev)\n");
}

void write_trace_file(const Job& job, const Trace& trace,
                      const std::vector<std::vector<Bytes>>& memory_by_program,
                      const std::string& file, bool all_ops) {
  const std::set<Rank> outlined =
      all_ops ? std::set<Rank>{} : ranks_to_outline(trace, kMostTracedOps);
  write_timeline(chrome_trace(job, trace, memory_by_program, outlined), file,
                 "trace of " + with_thousands(static_cast<double>(trace.spans.size())) + " ops");
  if (!outlined.empty())
    print_about_files("To keep the file small, it has only the passes, layers and memory of " +
                      counted(std::ssize(outlined), "rank") +
                      ".\n--trace-all writes the ops of every rank.\n");
}

void write_both_traces(const Job& job, const Trace& a, const Trace& b, const std::string& name_a,
                       const std::string& name_b, const std::string& file) {
  const TraceFile first = parse_trace(chrome_trace(job, a, {}), name_a),
                  second = parse_trace(chrome_trace(job, b, {}), name_b);
  write_timeline(side_by_side(first, second, name_a, name_b), file, name_a + " and " + name_b);
}

}  // namespace stepcast::cli
