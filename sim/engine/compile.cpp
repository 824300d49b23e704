#include "sim/engine/compile.h"

#include <algorithm>
#include <ranges>

namespace stepcast {
namespace {

/// A time as a max-plus combination of a map's inputs: the CPU (column 0), then the lane's streams.
/// With RankTiming::joint, the second half of the row is for the latest inputs of the group.
template <int kColumns>
using RowOf = std::array<double, kColumns>;

/// A waiting step estimates the ends of all its kernels whenever a transfer ends, so it is short.
constexpr std::size_t kMostKernelsPerStep = 32;

bool is_transfer(const Op& op, const RankTiming& timing) {
  const auto channel = channel_of(op.what);
  return channel && !timing.is_local(*channel);
}

/// Returns the streams of each lane. A stream joins the compute stream's lane when most of its ops
/// depend on this rank alone. (The few transfers of a joined lane hold all of it up: the gradient
/// norm on the tensor stream does no harm.)
std::vector<Script::Lane> assign_lanes(const Program& program, const RankTiming& timing,
                                       Lanes choice) {
  std::array<int, kMaxStreams> local{}, coupled{};
  std::array<bool, kMaxStreams> in_use{true};  // compute: even if nothing is ever computed
  for (const Block& block : program.blocks)
    for (const Op& op : block.ops) {
      const auto stream = static_cast<std::size_t>(op.stream);
      in_use[stream] = true;
      if (takes_time(op.what)) ++(is_transfer(op, timing) ? coupled : local)[stream];
    }
  std::vector<Script::Lane> lanes;
  for (int stream = 0; stream < kMaxStreams; ++stream) {
    if (!in_use[stream]) continue;
    const bool joins = stream > 0 && choice == Lanes::kJoined && local[stream] > coupled[stream];
    (joins ? lanes.front() : lanes.emplace_back()).streams.push_back(static_cast<Stream>(stream));
  }
  return lanes;
}

/// The run of local ops that is being gathered for one lane.
template <int kColumns>
struct OpenMap {
  using Row = RowOf<kColumns>;
  bool empty = true;
  bool joint = false;        ///< has a collective of RankTiming::joint
  std::uint32_t serial = 0;  ///< tells maps of a lane apart
  std::uint32_t first_op = 0;
  std::vector<Row> ends;  ///< by stream of the lane
  struct Signal {
    std::uint32_t number = 0;  ///< among the signals of the block
    Row end;
  };
  std::vector<Signal> signals;

  void reset(std::size_t streams) {
    empty = true;
    joint = false;
    ++serial;
    signals.clear();
    ends.clear();
    Row unit;
    unit.fill(kNever);
    for (std::size_t i = 0; i < streams; ++i) {
      ends.push_back(unit);
      ends.back()[1 + i] = 0;
    }
  }
};

/// Who signalled an event last in the block being compiled.
template <int kColumns>
struct LatestSignal {
  bool valid = false;
  Stream stream{};
  std::uint32_t lane = 0, serial = 0;
  RowOf<kColumns> end;
};

template <int kColumns>
class Compiler {
 public:
  Compiler(const Program& program, const ProgramIndex& index, const ProgramCosts& costs,
           const RankTiming& timing, const Overlap& overlap, const CompileOptions& options,
           std::vector<Script::Lane> lanes)
      : program_(program),
        index_(index),
        costs_(costs),
        timing_(timing),
        overlap_(overlap),
        options_(options) {
    script_.lanes = std::move(lanes);
    for (std::uint32_t lane = 0; lane < script_.lanes.size(); ++lane)
      for (std::uint8_t place = 0; const Stream stream : script_.lanes[lane].streams) {
        lane_of_[static_cast<int>(stream)] = lane;
        place_of_[static_cast<int>(stream)] = place++;
      }
    open_.resize(script_.lanes.size());
    steps_.resize(script_.lanes.size());
    latest_.resize(program_.events.size());
  }

  Script run() {
    script_.isolated = find_isolated_runs(program_, index_, costs_, timing_, overlap_);
    for (BlockId block = 0; block < program_.blocks.size(); ++block) compile_block(block);
    return std::move(script_);
  }

 private:
  using Row = RowOf<kColumns>;
  using OpenMap = stepcast::OpenMap<kColumns>;
  static constexpr int kCpu = 0, kGroup = kColumns / 2;
  static Row never() {
    Row row;
    row.fill(kNever);
    return row;
  }
  static void raise_to(Row& row, const Row& other) {
    for (std::size_t i = 0; i < row.size(); ++i) row[i] = std::max(row[i], other[i]);
  }

  void compile_block(BlockId block);
  void add_op(const Op& op, std::uint32_t position, IsolatedRun* begins);
  bool is_implied(const Op& op, EventId event) const;
  bool is_internal(const Op& op, EventId event) const;
  Row add_waits(const Op& op, std::uint32_t position);
  void add_local(const Op& op, std::uint32_t position, const Row& start);
  void add_transfer(const Op& op, std::uint32_t position);
  void add_kernel(const Op& op, std::uint32_t position);
  bool extends_step(const Op& kernel) const;
  void signal_later(const Op& op, std::uint32_t lane);
  bool is_step(const Op& op, std::uint32_t position) const;
  void add_host_wait(const Op& op, std::uint32_t position);
  void close_map(std::uint32_t lane);
  void close_all();
  void pack_maps();
  void begin_isolated(const Op& op, IsolatedRun& run);
  void end_isolated(IsolatedRun& run);

  std::uint32_t lane_of(Stream stream) const { return lane_of_[static_cast<int>(stream)]; }
  std::uint8_t place_of(Stream stream) const { return place_of_[static_cast<int>(stream)]; }
  void add_step(std::uint32_t lane, StepKind kind, Stream stream, std::uint32_t position,
                std::uint32_t argument) {
    steps_[lane].push_back({.kind = kind,
                            .stream = place_of(stream),
                            .segment = segment_,
                            .op = position,
                            .argument = argument});
  }

  const Program& program_;
  const ProgramIndex& index_;
  const ProgramCosts& costs_;
  const RankTiming& timing_;
  const Overlap& overlap_;
  const CompileOptions& options_;
  Script script_;
  std::array<std::uint32_t, kMaxStreams> lane_of_{};
  std::array<std::uint8_t, kMaxStreams> place_of_{};

  // Of the block being compiled.
  BlockId block_ = 0;
  std::uint16_t segment_ = 0;
  double cpu_ = 0;                              // since the CPU entered the segment
  std::vector<OpenMap> open_;                   // by lane
  std::vector<std::vector<ScriptStep>> steps_;  // by lane
  std::size_t sealed_steps_ = 0;  // of the first lane, up to the end of the last isolated run
  std::vector<LatestSignal<kColumns>> latest_;  // by event
  std::vector<EventId> signalled_;              // those that are valid
  /// A closed map, whose rows and signals are the next ones in `draft_ends_` and `draft_signals_`.
  struct Draft {
    std::size_t streams = 0, signals = 0;
    bool joint = false;
  };
  std::vector<Draft> drafts_;
  std::vector<Row> draft_ends_;
  std::vector<typename OpenMap::Signal> draft_signals_;
  std::vector<bool> is_external_;  // by signal: some wait for it is not within its map
};

template <int kColumns>
void Compiler<kColumns>::compile_block(BlockId block) {
  block_ = block;
  segment_ = 0;
  cpu_ = 0;
  for (const EventId event : signalled_) latest_[event].valid = false;
  signalled_.clear();
  for (std::size_t lane = 0; lane < open_.size(); ++lane)
    open_[lane].reset(script_.lanes[lane].streams.size());
  for (auto& steps : steps_) steps.clear();
  script_.segments.emplace_back();
  is_external_.assign(index_.block(block).num_signals, false);
  for (const BlockIndex::Signal& last : index_.block(block).last_signals)
    is_external_[last.signal] = true;

  const std::vector<Op>& ops = program_.blocks[block].ops;
  const auto runs = std::ranges::equal_range(script_.isolated, block, {}, &IsolatedRun::block);
  sealed_steps_ = 0;
  for (auto run = runs.begin(); const auto& [number, op] : std::views::enumerate(ops)) {
    const auto position = static_cast<std::uint32_t>(number);
    cpu_ += costs_.at(block_, position).issue;
    add_op(op, position, run != runs.end() && run->first == position ? &*run : nullptr);
    if (run != runs.end() && run->last == position) end_isolated(*run++);
  }
  close_all();
  pack_maps();
  script_.segments.back().push_back({.issue = cpu_, .host_wait = std::nullopt});
  for (std::uint32_t lane = 0; lane < steps_.size(); ++lane) {
    const auto begin = static_cast<std::uint32_t>(script_.steps.size());
    script_.steps.insert(script_.steps.end(), steps_[lane].begin(), steps_[lane].end());
    script_.lanes[lane].blocks.push_back({begin, static_cast<std::uint32_t>(script_.steps.size())});
  }
  for (IsolatedRun& run : runs)
    for (IsolatedRun::Replaced& steps : run.replaced)
      for (std::uint32_t* const step : {&steps.begin, &steps.end})
        *step += script_.lanes[steps.lane].blocks.back().begin;
}

/// Adds the step that decides on `run`, after the gates of its first op.
template <int kColumns>
void Compiler<kColumns>::begin_isolated(const Op& op, IsolatedRun& run) {
  add_step(0, StepKind::kIsolated, op.stream, run.first,
           static_cast<std::uint32_t>(&run - script_.isolated.data()));
  for (std::uint32_t lane = 0; lane < steps_.size(); ++lane)
    run.replaced.push_back({lane, static_cast<std::uint32_t>(steps_[lane].size())});
}

template <int kColumns>
void Compiler<kColumns>::end_isolated(IsolatedRun& run) {
  close_all();
  for (IsolatedRun::Replaced& steps : run.replaced)
    steps.end = static_cast<std::uint32_t>(steps_[steps.lane].size());
  std::erase_if(run.replaced, [](const auto& steps) { return steps.begin == steps.end; });
  sealed_steps_ = steps_.front().size();
}

template <int kColumns>
void Compiler<kColumns>::add_op(const Op& op, std::uint32_t position, IsolatedRun* begins) {
  if (orders_streams(op)) {
    if (begins) close_all();
    const Row start = add_waits(op, position);
    if (begins) begin_isolated(op, *begins);
    if (is_transfer(op, timing_))
      add_transfer(op, position);
    else if (is_step(op, position))
      add_kernel(op, position);
    else
      add_local(op, position, start);
  }
  if (std::holds_alternative<HostWait>(op.what)) add_host_wait(op, position);
}

/// The stream's own order makes up for a wait.
template <int kColumns>
bool Compiler<kColumns>::is_implied(const Op& op, EventId event) const {
  return latest_[event].valid && latest_[event].stream == op.stream;
}

/// The awaited op is in the open map of the same lane.
template <int kColumns>
bool Compiler<kColumns>::is_internal(const Op& op, EventId event) const {
  const LatestSignal<kColumns>& signal = latest_[event];
  const std::uint32_t lane = lane_of(op.stream);
  return signal.valid && signal.lane == lane && signal.serial == open_[lane].serial;
}

/// Executed by itself: its end is known only when the network's clock comes to it.
template <int kColumns>
bool Compiler<kColumns>::is_step(const Op& op, std::uint32_t position) const {
  return is_transfer(op, timing_) || overlap_.may_slow(block_, position);
}

/// When all awaited ops are in the open map, waiting becomes part of the map. Otherwise the map is
/// closed, and every wait becomes a gate, which holds the stream back.
template <int kColumns>
typename Compiler<kColumns>::Row Compiler<kColumns>::add_waits(const Op& op,
                                                               std::uint32_t position) {
  const std::uint32_t lane = lane_of(op.stream);
  const auto all_internal =
      std::all_of(op.waits_for.begin(), op.waits_for.end(),
                  [&](EventId event) { return is_implied(op, event) || is_internal(op, event); });
  Row start = never();
  if (!all_internal || is_step(op, position)) close_map(lane);
  for (std::uint32_t i = 0; i < op.waits_for.size(); ++i) {
    const EventId event = op.waits_for[i];
    if (is_implied(op, event)) continue;
    if (is_internal(op, event)) {
      raise_to(start, latest_[event].end);
      continue;
    }
    const BlockIndex& block = index_.block(block_);
    const BlockIndex::Wait& wait = block.waits[block.ops[position].first_wait + i];
    if (wait.signal == kNone) {
      add_step(lane, StepKind::kEarlierGate, op.stream, position, wait.before);
    } else {
      is_external_[wait.signal] = true;
      add_step(lane, StepKind::kGate, op.stream, position, wait.signal);
    }
  }
  return start;
}

template <int kColumns>
void Compiler<kColumns>::add_local(const Op& op, std::uint32_t position, const Row& awaited) {
  const std::uint32_t lane = lane_of(op.stream);
  OpenMap& map = open_[lane];
  if (map.empty) map.first_op = position;
  map.empty = false;
  Row& end = map.ends[place_of(op.stream)];
  raise_to(end, awaited);
  end[kCpu] = std::max(end[kCpu], cpu_);
  if (timing_.joint && channel_of(op.what) == timing_.joint) {
    map.joint = true;
    for (int i = 0; i < kGroup; ++i) end[kGroup + i] = end[i];
  }
  const double duration = timing_.duration_of(op, costs_.at(block_, position));
  for (double& entry : end) entry += duration;
  if (op.signals != kNone) {
    signalled_.push_back(op.signals);
    latest_[op.signals] = {true, op.stream, lane, map.serial, end};
    map.signals.push_back({index_.block(block_).ops[position].signal, end});
  }
  if (!options_.macros) close_map(lane);
}

template <int kColumns>
void Compiler<kColumns>::add_transfer(const Op& op, std::uint32_t position) {
  const std::uint32_t lane = lane_of(op.stream);
  const auto& op_index = index_.block(block_).ops[position];
  add_step(lane, StepKind::kTransfer, op.stream, position,
           static_cast<std::uint32_t>(script_.transfers.size()));
  const auto channel = static_cast<std::size_t>(*op_index.channel);
  const ChannelRow& row = program_.channels[channel];
  script_.transfers.push_back({.channel = *op_index.channel,
                               .place = index_.block(block_).place[channel],
                               .receives_eagerly = row.eager && row.kind == ChannelKind::kReceive,
                               .ordinal = op_index.ordinal,
                               .transfer = costs_.at(block_, position).transfer,
                               .issue = cpu_,
                               .signal = op_index.signal});
  signal_later(op, lane);
}

template <int kColumns>
void Compiler<kColumns>::add_kernel(const Op& op, std::uint32_t position) {
  const std::uint32_t lane = lane_of(op.stream);
  const OpCost& cost = costs_.at(block_, position);
  if (extends_step(op))
    script_.kernels.back().is_last = false;
  else
    add_step(lane, StepKind::kKernels, op.stream, position,
             static_cast<std::uint32_t>(script_.kernels.size()));
  script_.kernels.push_back({.work = timing_.duration_of(op, cost),
                             .memory_bound = cost.memory_bound,
                             .issue = cpu_,
                             .signal = index_.block(block_).ops[position].signal});
  signal_later(op, lane);
}

/// Returns whether the kernel directly follows kernels whose ends no other op waits for.
template <int kColumns>
bool Compiler<kColumns>::extends_step(const Op& kernel) const {
  const std::vector<ScriptStep>& steps = steps_[lane_of(kernel.stream)];
  return options_.macros && steps.size() > sealed_steps_ &&
         steps.back().kind == StepKind::kKernels && steps.back().segment == segment_ &&
         script_.kernels.back().signal == kNone &&
         script_.kernels.size() - steps.back().argument < kMostKernelsPerStep;
}

/// Its end is in no map.
template <int kColumns>
void Compiler<kColumns>::signal_later(const Op& op, std::uint32_t lane) {
  if (op.signals == kNone) return;
  signalled_.push_back(op.signals);
  latest_[op.signals] = {true, op.stream, lane, kNone, never()};
}

template <int kColumns>
void Compiler<kColumns>::add_host_wait(const Op& op, std::uint32_t position) {
  close_all();
  add_step(lane_of(op.stream), StepKind::kHostMark, op.stream, position, 0);
  script_.segments.back().push_back({.issue = cpu_, .host_wait = op.stream});
  cpu_ = 0;
  ++segment_;
}

template <int kColumns>
void Compiler<kColumns>::close_map(std::uint32_t lane) {
  OpenMap& map = open_[lane];
  if (map.empty) return;
  const std::size_t number = script_.maps.size() + drafts_.size();
  steps_[lane].push_back({.kind = map.joint ? StepKind::kJointMap : StepKind::kMap,
                          .stream = 0,
                          .segment = segment_,
                          .op = map.first_op,
                          .argument = static_cast<std::uint32_t>(number)});
  drafts_.push_back({map.ends.size(), map.signals.size(), map.joint});
  draft_ends_.insert(draft_ends_.end(), map.ends.begin(), map.ends.end());
  draft_signals_.insert(draft_signals_.end(), map.signals.begin(), map.signals.end());
  map.reset(script_.lanes[lane].streams.size());
}

template <int kColumns>
void Compiler<kColumns>::close_all() {
  for (std::uint32_t lane = 0; lane < open_.size(); ++lane) close_map(lane);
}

/// Only at the end of a block is it known which signals an op outside their map waits for.
template <int kColumns>
void Compiler<kColumns>::pack_maps() {
  auto end = draft_ends_.begin();
  auto signal = draft_signals_.begin();
  for (const Draft& map : drafts_) {
    script_.maps.push_back(
        {.first_coefficient = static_cast<std::uint32_t>(script_.coefficients.size()),
         .first_export = static_cast<std::uint32_t>(script_.exports.size()),
         .num_exports = 0});
    const auto pack = [&](const Row& row) {
      for (std::size_t cpu = 0; cpu <= (map.joint ? kGroup : 0); cpu += kGroup) {
        for (std::size_t i = 1; i <= map.streams; ++i) script_.coefficients.push_back(row[cpu + i]);
        script_.coefficients.push_back(row[cpu]);
      }
    };
    for (std::size_t i = 0; i < map.streams; ++i) pack(*end++);
    for (std::size_t i = 0; i < map.signals; ++i, ++signal) {
      if (!is_external_[signal->number]) continue;
      pack(signal->end);
      script_.exports.push_back(signal->number);
      ++script_.maps.back().num_exports;
    }
  }
  drafts_.clear();
  draft_ends_.clear();
  draft_signals_.clear();
}

}  // namespace

Script compile(const Program& program, const ProgramIndex& index, const ProgramCosts& costs,
               const RankTiming& timing, const Overlap& overlap, const CompileOptions& options) {
  std::vector<Script::Lane> lanes = assign_lanes(program, timing, options.lanes);
  // Only the first lane has several streams, and every op costs as much as a row is wide.
  const std::size_t columns = (lanes.front().streams.size() + 1) * (timing.joint ? 2 : 1);
  const auto run = [&]<int kColumns>() {
    return Compiler<kColumns>(program, index, costs, timing, overlap, options, std::move(lanes))
        .run();
  };
  if (columns <= 4) return run.template operator()<4>();
  if (columns <= 10) return run.template operator()<10>();
  return run.template operator()<2 * (kMaxStreams + 1)>();
}

}  // namespace stepcast
