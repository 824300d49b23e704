// --trace of commands that predict.
#pragma once

#include <string>
#include <vector>

#include "sim/trace/trace.h"

namespace stepcast::cli {

/// Writes the Chrome trace `text`, compressed when `file` ends in .gz, and names it after `label`.
void write_timeline(const std::string& text, const std::string& file, const std::string& label);

/// Writes the timeline of a job.
/// `memory_by_program` as chrome_trace() wants it. Unless `all_ops` is set, a large trace has the
/// ops of only some ranks (ranks_to_outline()). Throws Error(kIo).
void write_trace_file(const Job& job, const Trace& trace,
                      const std::vector<std::vector<Bytes>>& memory_by_program,
                      const std::string& file, bool all_ops = true);

/// Likewise of two runs of the job side by side, as side_by_side() shows them.
void write_both_traces(const Job& job, const Trace& a, const Trace& b, const std::string& name_a,
                       const std::string& name_b, const std::string& file);

}  // namespace stepcast::cli
