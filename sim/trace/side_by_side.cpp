// Two traces as one, for a viewer: tracks of A and B in turn.
#include <set>
#include <string_view>
#include <utility>

#include "sim/trace/chrome_fields.h"
#include "sim/trace/compare_traces.h"

namespace stepcast {
namespace {

class PairWriter {
 public:
  /// Rank r of this trace becomes process 2 r + `side`.
  void add(const TraceFile& trace, const std::string& name, int side) {
    const std::int64_t begin = trace.begin();
    for (const TracedRank& rank : trace.ranks) {
      const std::int64_t process = 2 * rank.rank + side;
      process_names(process, name + ": " + rank.name, rank);
      for (const TraceSlice& slice : rank.slices)
        this->slice(trace.labels[slice.label], slice, process, begin);
    }
  }

  std::string take() && { return std::move(out_) + "\n]}\n"; }

 private:
  void event(const std::string& fields) {
    out_ += first_ ? "{" : ",\n{";
    first_ = false;
    out_ += fields + "}";
  }

  void process_names(std::int64_t process, const std::string& name, const TracedRank& rank) {
    event(name_fields(process, name));
    event(sort_index_fields(process, process));
    std::set<std::size_t> streams;
    for (const TraceSlice& slice : rank.slices) streams.insert(slice.stream);
    for (const std::size_t stream : streams)
      event(name_fields(process, rank.tracks[stream].name, static_cast<int>(stream)));
  }

  void slice(const TraceLabel& label, const TraceSlice& slice, std::int64_t process,
             std::int64_t begin) {
    std::string arguments = "\"phase\":" + json_quoted(label.phase) +
                            ",\"microbatch\":" + std::to_string(slice.microbatch) +
                            ",\"detail\":" + json_quoted(label.detail);
    if (slice.layer >= 0) arguments += ",\"layer\":" + std::to_string(slice.layer);
    event("\"ph\":\"X\",\"name\":" + json_quoted(label.name) +
          ",\"cat\":" + json_quoted(label.category) + ",\"pid\":" + std::to_string(process) +
          ",\"tid\":" + std::to_string(slice.stream) + ",\"ts\":" + micros(slice.begin - begin) +
          ",\"dur\":" + micros(slice.end - slice.begin) + ",\"args\":{" + arguments + "}");
  }

  std::string out_ =
      "{\"schemaVersion\":1,\"sideBySide\":true,\"displayTimeUnit\":\"ms\",\"traceEvents\":[\n";
  bool first_ = true;
};

}  // namespace

std::string side_by_side(const TraceFile& a, const TraceFile& b, const std::string& name_a,
                         const std::string& name_b) {
  PairWriter writer;
  writer.add(a, name_a, 0);
  writer.add(b, name_b, 1);
  return std::move(writer).take();
}

}  // namespace stepcast
