#include "sim/trace/chrome_trace.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <span>
#include <string_view>
#include <tuple>
#include <utility>

#include "sim/program/channels.h"
#include "sim/program/op_text.h"
#include "sim/trace/chrome_fields.h"

namespace stepcast {
namespace {

/// Whole nanoseconds: ends are rounded and not lengths, so that slices that follow each other never
/// overlap.
std::int64_t nanoseconds(Seconds time) { return std::llround(time.value() * 1e9); }

std::string bytes_argument(Bytes size) { return ",\"bytes\":" + std::to_string(size.value()); }

/// How an op is drawn; no name: not at all.
struct Drawing {
  std::string_view name = {};
  std::string_view category = {};
  std::string arguments = {};  ///< further ones, each with a comma before it
};

struct Draw {
  const Program& program;

  Drawing operator()(const Compute& compute) const {
    return {name_of(program, compute), "kernel",
            ",\"kernel\":" + json_quoted(to_text(compute.kernel))};
  }
  Drawing operator()(const Collective& collective) const {
    const std::string& group = row_of(program, collective.channel).name;
    return {name_of(collective.kind), "collective",
            ",\"group\":" + json_quoted(group) + bytes_argument(collective.size)};
  }
  Drawing operator()(const Send& send) const { return {"send", "p2p", bytes_argument(send.size)}; }
  Drawing operator()(const Recv& recv) const { return {"recv", "p2p", bytes_argument(recv.size)}; }
  Drawing operator()(const HostCopy& copy) const {
    return {program.buffers[copy.to.buffer].on_host ? "to host" : "from host", "copy",
            bytes_argument(copy.size)};
  }
  Drawing operator()(const auto&) const { return {}; }
};

/// Returns the track of forward passes; that of backward passes follows it. Both are beyond the
/// program's streams. Readers of slices don't see them: they are begins and ends.
int forward_track(const Program& program) {
  return std::max(kMaxStreams - 2, static_cast<int>(program.streams.size()));
}

/// Kernels in a row that belong together.
struct Stretch {
  int track = -1;  ///< -1: none
  std::uint32_t call = 0;
  std::int32_t layer = -1;

  bool same_pass(const Stretch& other) const { return track == other.track && call == other.call; }
};

/// A boundary between two ranks, in one direction.
using Way = std::tuple<Rank, Rank, std::uint32_t>;  // from, to, tag

/// One end of an arrow: where, and at which nanosecond.
struct ArrowEnd {
  Rank rank = 0;
  Stream stream{};
  std::int64_t at = 0;
};

/// The spans of one rank.
struct RankSpans {
  Rank rank = 0;
  std::span<const Span> spans;
};

std::vector<RankSpans> by_rank(const Trace& trace) {
  std::vector<RankSpans> ranks;
  const Span* const end = trace.spans.data() + trace.spans.size();
  for (const Span *first = trace.spans.data(), *last = first; first != end; first = last) {
    while (last != end && last->rank == first->rank) ++last;
    ranks.push_back({first->rank, {first, last}});
  }
  return ranks;
}

/// What all spans of an op have in common.
struct DrawnOp {
  const Op* op = nullptr;
  int pass_track = -1;  ///< -1: the op is no kernel of a pass
  /// The slice's text before its pid, between its duration and microbatch, and after that. All are
  /// empty if the op has no slice.
  std::string head = {}, middle = {}, tail = {};
};

struct DrawnProgram {
  std::vector<std::vector<DrawnOp>> blocks;
  std::vector<const DrawnOp*> calls;  ///< the ops of each call's block
};

int pass_track_of(const Program& program, const Op& op) {
  if (op.stream != Stream::kCompute || !std::holds_alternative<Compute>(op.what)) return -1;
  const Phase phase = op.origin.phase;
  if (phase == Phase::kForward) return forward_track(program);
  return phase == Phase::kBackward || phase == Phase::kRecompute ? forward_track(program) + 1 : -1;
}

DrawnOp drawn(const Program& program, const Op& op) {
  DrawnOp result{.op = &op, .pass_track = pass_track_of(program, op)};
  const Drawing drawing = std::visit(Draw{program}, op.what);
  if (drawing.name.empty()) return result;
  result.head = "{\"ph\":\"X\",\"name\":" + json_quoted(drawing.name) +
                ",\"cat\":" + json_quoted(drawing.category) + ",";
  result.middle =
      ",\"args\":{\"phase\":" + json_quoted(name_of(op.origin.phase)) + ",\"microbatch\":";
  if (op.origin.layer >= 0) result.tail = ",\"layer\":" + std::to_string(op.origin.layer);
  result.tail += drawing.arguments + "}}";
  return result;
}

class Writer {
 public:
  Writer(const Job& job, const Trace& trace, const std::set<Rank>& outlined)
      : job_(job), trace_(trace), ranks_(by_rank(trace)), outlined_(outlined) {}

  std::string write(const std::vector<std::vector<Bytes>>& memory_by_program) {
    out_ = "{\"schemaVersion\":1,\"displayTimeUnit\":\"ms\",";
    if (!trace_.complete) out_ += "\"complete\":false,";
    out_ += "\"traceEvents\":[\n";
    reserve();
    name_tracks();
    for (const RankSpans& rank : ranks_) passes(rank);
    for (const RankSpans& rank : ranks_)
      if (!outlined_.contains(rank.rank)) slices(rank);
    arrows();
    if (!memory_by_program.empty()) memory_counters(memory_by_program);
    out_ += "\n]}\n";
    return std::move(out_);
  }

 private:
  const Program& program_of(Rank rank) const { return job_.programs[job_.ranks[rank].program]; }

  /// Returns the ops of each call of the rank's program.
  const DrawnOp* const* ops_by_call(Rank rank) {
    const auto [at, is_new] = programs_.try_emplace(job_.ranks[rank].program);
    DrawnProgram& entry = at->second;
    if (!is_new) return entry.calls.data();
    const Program& program = program_of(rank);
    for (const Block& block : program.blocks) {
      std::vector<DrawnOp>& ops = entry.blocks.emplace_back();
      for (const Op& op : block.ops) ops.push_back(drawn(program, op));
    }
    for (const Call& call : program.calls) entry.calls.push_back(entry.blocks[call.block].data());
    return entry.calls.data();
  }

  /// Avoids copies of a growing text. Pages that are never written cost nothing.
  void reserve() {
    constexpr std::size_t kBytesPerSlice = 256, kBytesPerOutlinedSpan = 16;
    std::size_t size = 0;
    for (const RankSpans& rank : ranks_)
      size += rank.spans.size() *
              (outlined_.contains(rank.rank) ? kBytesPerOutlinedSpan : kBytesPerSlice);
    out_.reserve(size);
  }

  void separate() {
    if (!std::exchange(first_, false)) out_.append(",\n", 2);
  }
  void event(const std::string& fields) {
    separate();
    out_.append(1, '{').append(fields).append(1, '}');
  }

  static std::string place(Rank rank, Stream stream) {
    return "\"pid\":" + std::to_string(rank) +
           ",\"tid\":" + std::to_string(static_cast<int>(stream));
  }

  void name_tracks() {
    for (const auto& [rank, spans] : ranks_) {
      const Program& program = program_of(rank);
      const DrawnOp* const* const ops = ops_by_call(rank);
      std::uint64_t used = 0;  // the tracks, as bits
      for (const Span& span : spans) {
        const DrawnOp& op = ops[span.call][span.op];
        if (op.pass_track >= 0) used |= std::uint64_t{1} << op.pass_track;
        used |= std::uint64_t{1} << static_cast<int>(op.op->stream);
      }
      event(name_fields(rank, "rank " + std::to_string(rank) + ", " + program.name));
      event(sort_index_fields(rank, rank));
      for (int pass = 0; pass < 2; ++pass) {
        const int track = forward_track(program) + pass;
        if (!(used >> track & 1)) continue;
        event(name_fields(rank, pass == 0 ? "forward" : "backward", track));
        event(sort_index_fields(rank, pass - 2, track));
      }
      if (outlined_.contains(rank)) continue;
      for (int track = 0; const StreamRow& stream : program.streams) {
        if (used >> track & 1) event(name_fields(rank, stream.track, track));
        ++track;
      }
    }
  }

  /// Begins a bar with this name on a track of passes, or ends one if there is no name.
  void edge(Rank rank, int track, Seconds at, const std::string& name = "") {
    separate();
    out_.append(name.empty() ? R"({"ph":"E","pid":)" : R"({"ph":"B","pid":)");
    out_.append(std::to_string(rank)).append(",\"tid\":").append(std::to_string(track));
    append_micros(out_.append(",\"ts\":"), nanoseconds(at));
    if (!name.empty()) append_json_string(out_.append(",\"name\":"), name);
    out_ += '}';
  }

  /// Kernels follow each other on a rank, and so do the passes and layers that they make.
  void passes(const RankSpans& of_rank) {
    const Rank rank = of_rank.rank;
    const DrawnOp* const* const ops = ops_by_call(rank);
    Stretch open;
    Seconds end;
    const auto close = [&](bool pass) {
      if (open.track < 0) return;
      if (open.layer >= 0) edge(rank, open.track, end);
      if (pass) edge(rank, open.track, end);
    };
    for (const Span& span : of_rank.spans) {
      const DrawnOp& op = ops[span.call][span.op];
      if (op.pass_track < 0) continue;
      const Stretch next{.track = op.pass_track, .call = span.call, .layer = op.op->origin.layer};
      const bool new_pass = !next.same_pass(open);
      if (new_pass || next.layer != open.layer) {
        close(new_pass);
        const std::uint32_t microbatch = program_of(rank).calls[span.call].microbatch;
        if (new_pass)
          edge(rank, next.track, span.begin, "microbatch " + std::to_string(microbatch));
        if (next.layer >= 0)
          edge(rank, next.track, span.begin, "layer " + std::to_string(next.layer));
      }
      open = next;
      end = span.end;
    }
    close(true);
  }

  void slices(const RankSpans& of_rank) {
    const Rank rank = of_rank.rank;
    const DrawnOp* const* const ops = ops_by_call(rank);
    std::vector<std::string> places, microbatches;  // by stream, and by call
    for (int stream = 0; stream < kMaxStreams; ++stream)
      places.push_back(place(rank, static_cast<Stream>(stream)) + ",\"ts\":");
    for (const Call& call : program_of(rank).calls)
      microbatches.push_back(std::to_string(call.microbatch));
    for (const Span& span : of_rank.spans) {
      const DrawnOp& drawn = ops[span.call][span.op];
      if (drawn.head.empty()) continue;
      const Op& op = *drawn.op;
      const std::int64_t begin = nanoseconds(span.begin), end = nanoseconds(span.end);
      separate();
      append_micros(out_.append(drawn.head).append(places[static_cast<int>(op.stream)]), begin);
      append_micros(out_.append(",\"dur\":"), end - begin);
      out_.append(drawn.middle).append(microbatches[span.call]).append(drawn.tail);
      // An arrow ends inside its slice: at the slice's end, the next one might take it.
      if (const auto* send = std::get_if<Send>(&op.what))
        sent_[{rank, job_.ranks[rank].at(send->channel), send->tag}].push_back(
            {rank, op.stream, begin});
      if (const auto* recv = std::get_if<Recv>(&op.what))
        received_[{job_.ranks[rank].at(recv->channel), rank, recv->tag}].push_back(
            {rank, op.stream, std::max(begin, end - 1)});
    }
  }

  /// The k-th message of a way is the k-th on the other side. In a folded run the other side may be
  /// a rank that was not drawn: then there is no arrow.
  void arrows() {
    std::size_t id = 0;
    for (const auto& [way, starts] : sent_) {
      const auto ends = received_.find(way);
      if (ends == received_.end()) continue;
      for (std::size_t k = 0; k < std::min(starts.size(), ends->second.size()); ++k, ++id) {
        arrow_end('s', id, starts[k]);
        arrow_end('f', id, ends->second[k]);
      }
    }
  }

  void arrow_end(char phase, std::size_t id, const ArrowEnd& end) {
    event(std::string("\"ph\":\"") + phase +
          "\",\"bp\":\"e\",\"name\":\"message\",\"cat\":\"message\",\"id\":" + std::to_string(id) +
          "," + place(end.rank, end.stream) + ",\"ts\":" + micros(end.at));
  }

  /// Live memory after each call, at the time when the compute stream has finished it. Memory is
  /// allocated in issue order, so a transfer that outlasts later calls must not delay the sample.
  void memory_counters(const std::vector<std::vector<Bytes>>& memory_by_program) {
    for (const auto& [rank, spans] : ranks_) {
      const DrawnOp* const* const ops = ops_by_call(rank);
      std::map<std::uint32_t, Seconds> ends;  // by call
      for (const Span& span : spans) {
        Seconds& end = ends[span.call];
        if (ops[span.call][span.op].op->stream == Stream::kCompute) end = std::max(end, span.end);
      }
      for (Seconds now; const auto& [call, end] : ends) {
        now = std::max(now, end);
        const Bytes live = memory_by_program[job_.ranks[rank].program][call];
        event("\"ph\":\"C\",\"name\":\"memory\",\"pid\":" + std::to_string(rank) +
              ",\"ts\":" + micros(nanoseconds(now)) +
              ",\"args\":{\"bytes\":" + std::to_string(live.value()) + "}");
      }
    }
  }

  const Job& job_;
  const Trace& trace_;
  const std::vector<RankSpans> ranks_;
  const std::set<Rank>& outlined_;
  std::map<std::uint32_t, DrawnProgram> programs_;  // by index into Job::programs
  std::string out_;
  bool first_ = true;
  std::map<Way, std::vector<ArrowEnd>> sent_, received_;
};

}  // namespace

std::string chrome_trace(const Job& job, const Trace& trace,
                         const std::vector<std::vector<Bytes>>& memory_by_program,
                         const std::set<Rank>& outlined) {
  return Writer(job, trace, outlined).write(memory_by_program);
}

std::set<Rank> ranks_to_outline(const Trace& trace, std::size_t most_ops) {
  if (trace.spans.size() <= most_ops) return {};
  const std::vector<RankSpans> ranks = by_rank(trace);
  std::set<Rank> outlined;
  for (const RankSpans& rank : ranks) outlined.insert(rank.rank);
  const std::size_t kept = std::max<std::size_t>(2, most_ops * ranks.size() / trace.spans.size());
  for (std::size_t i = 0; i < kept; ++i)
    outlined.erase(ranks[i * (ranks.size() - 1) / (kept - 1)].rank);
  const Span* last = trace.spans.data();
  for (const Span& span : trace.spans)
    if (span.end > last->end) last = &span;
  outlined.erase(last->rank);
  return outlined;
}

}  // namespace stepcast
