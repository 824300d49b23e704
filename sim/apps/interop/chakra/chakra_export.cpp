#include "sim/apps/interop/chakra/chakra_export.h"

#include <cmath>
#include <filesystem>
#include <utility>

#include "sim/apps/interop/chakra/chakra_file.h"
#include "sim/apps/interop/chakra/latest_nodes.h"
#include "sim/base/file_io.h"
#include "sim/base/input_guard.h"
#include "sim/base/json_document.h"
#include "sim/base/json_writer.h"
#include "sim/base/output/file_set.h"
#include "sim/base/output/output_path.h"
#include "sim/predict/length_waits.h"
#include "sim/predict/programs.h"
#include "sim/predict/stage_memory.h"
#include "sim/program/channels.h"
#include "sim/program/op_text.h"
#include "sim/program/step_kinds.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

/// Group names start at "1", because "0" denotes the group of all ranks.
std::string group_name(std::size_t group) { return std::to_string(group + 1); }

/// Converts one rank's program into Chakra trace nodes. Stream order and event waits become
/// dependencies between the nodes.
class RankTracer {
 public:
  RankTracer(const Job& job, Rank rank, const std::vector<CostModel>& costs)
      : job_(job),
        rank_(rank),
        program_(job.programs[job.ranks[rank].program]),
        costs_(costs[program_.device]),
        streams_(program_.streams.size()) {}

  std::vector<ChakraNode> trace() && {
    for (const Call& call : program_.calls)
      for (const Op& op : program_.blocks[call.block].ops) add(op, call.microbatch);
    return std::move(nodes_);
  }

 private:
  void add(const Op& op, std::uint32_t microbatch) {
    const auto event = [&](EventId id) -> LatestNodes& {
      return events_[{id, program_.events[id].scope == Scope::kStep ? 0 : microbatch}];
    };
    auto stream = static_cast<std::uint32_t>(op.stream);
    LatestNodes& latest = streams_[stream];
    for (const EventId id : op.waits_for) add_latest(event(id), latest);
    if (std::holds_alternative<HostWait>(op.what))
      for (LatestNodes& other : streams_) add_latest(latest, other);
    LatestNodes made;
    for (ChakraNode& node : nodes_of(op.what)) {
      node.id = made[stream] = static_cast<std::uint32_t>(nodes_.size());
      node.name = short_name(program_, op);
      for (const auto& before : latest) node.after.push_back(before.second);
      nodes_.push_back(std::move(node));
      // An op may become two concurrent trace nodes, a send and a receive. `made` holds only one
      // node per stream ID, so give the next node an unused ID. Later ops then depend on both
      // nodes.
      stream += kMaxStreams;
    }
    if (!made.empty()) latest = std::move(made);
    if (op.signals != kNone) event(op.signals) = latest;
  }

  std::vector<ChakraNode> nodes_of(const What& what) const {
    const RankPlace& place = job_.ranks[rank_];
    if (const auto* const op = std::get_if<Compute>(&what)) return {kernel(op->kernel)};
    if (const auto* const op = std::get_if<Collective>(&what)) return collective(*op);
    if (const auto* const op = std::get_if<Send>(&what))
      return {message(rank_, place.at(op->channel), op->channel, op->size)};
    if (const auto* const op = std::get_if<Recv>(&what))
      return {message(place.at(op->channel), rank_, row_of(program_, op->channel).meets, op->size)};
    return {};
  }

  ChakraNode kernel(const Kernel& kernel) const {
    return {.type = ChakraNode::Type::kCompute,
            .duration_ns =
                std::max<std::int64_t>(1, std::llround(1e9 * costs_.kernel(kernel).time.value())),
            .num_ops = std::llround(flops_of(kernel).value()),
            .tensor_size = std::max<std::int64_t>(1, bytes_of(kernel).value())};
  }

  ChakraNode message(Rank from, Rank to, Channel way, Bytes size) const {
    return {.type = from == rank_ ? ChakraNode::Type::kSend : ChakraNode::Type::kReceive,
            .comm_size = size.value(),
            .comm_src = from,
            .comm_dst = to,
            .comm_tag = static_cast<std::int64_t>(way),
            .comm_way = static_cast<std::int64_t>(way)};
  }

  std::vector<ChakraNode> collective(const Collective& op) const {
    const std::uint32_t group = job_.ranks[rank_].at(op.channel);
    const std::vector<Rank>& ranks = job_.groups[group].ranks;
    if (op.kind == CollectiveKind::kSendRecv) {
      const auto own = static_cast<std::size_t>(std::ranges::find(ranks, rank_) - ranks.begin());
      return {message(rank_, ranks[(own + 1) % ranks.size()], op.channel, op.size),
              message(ranks[(own + ranks.size() - 1) % ranks.size()], rank_, op.channel, op.size)};
    }
    return {{.type = ChakraNode::Type::kCollective,
             .comm_type =
                 std::ranges::find(kChakraCollectives, op.kind, &ChakraCollective::kind)->comm_type,
             .comm_size =
                 op.size.value() / (op.kind == CollectiveKind::kAllGather ? std::ssize(ranks) : 1),
             .pg_name = group_name(group)}};
  }

  const Job& job_;
  Rank rank_;
  const Program& program_;
  const CostModel& costs_;
  std::vector<LatestNodes> streams_;
  /// Maps (event, microbatch) to the trace nodes that must finish before the event is signaled.
  std::map<std::pair<EventId, std::uint32_t>, LatestNodes> events_;
  std::vector<ChakraNode> nodes_;
};

void require_traceable(const Scenario& scenario) {
  const Plan& plan = scenario.plan;
  const bool pages =
      scenario.training.formats.paged_optimizer &&
      std::ranges::any_of(
          assess_memory(scenario, lower_scenario(scenario, ProgramUse::kMemory)),
          [](const StageMemory& stage) { return stage.host_parts.paged > Bytes(0); });
  const std::pair<bool, const char*> fields[] = {
      {plan.servers.are_used(), "plan.servers"},
      {plan.sites > 1, "plan.sites"},
      {plan.replicas.offload != Offload::kNone, "plan.offload"},
      {plan.replicas.offload_activations, "plan.offload_activations"},
      {pages, "training.paged_optimizer"}};
  for (const auto& [is_used, path] : fields)
    if (is_used)
      throw Error(ErrorKind::kUnsupported,
                  {{.file = scenario.file,
                    .path = path,
                    .message = "is not supported in Chakra traces; remove it"}});
}

std::int64_t count_nodes(const Job& job) {
  std::vector<std::int64_t> of_program;
  for (const Program& program : job.programs) {
    std::vector<std::int64_t> of_block;
    for (const Block& block : program.blocks)
      of_block.push_back(std::ranges::count_if(block.ops, [](const Op& op) {
        return std::holds_alternative<Compute>(op.what) || channel_of(op.what);
      }));
    std::int64_t& count = of_program.emplace_back();
    for (const Call& call : program.calls) count += of_block[call.block];
  }
  std::int64_t count = 0;
  for (const RankPlace& place : job.ranks) count += of_program[place.program];
  return count;
}

std::string groups_json(const Job& job) {
  JsonWriter json;
  json.begin_object();
  for (std::size_t group = 0; group < job.groups.size(); ++group) {
    json.key(group_name(group));
    json.begin_array(JsonWriter::Layout::kOneLine);
    for (const Rank rank : job.groups[group].ranks) json.value(rank);
    json.end_array();
  }
  json.end_object();
  return json.text();
}

/// Returns the highest rank in the groups of an older export, plus one.
std::int64_t ranks_in_groups(const std::string& groups_file) {
  if (!std::filesystem::exists(groups_file)) return 0;
  const InputGuard not_an_input;
  const JsonValue groups = read_json_file(groups_file).root();
  std::int64_t ranks = 0;
  for (const auto& name : groups.keys())
    for (const JsonValue& rank : groups.member(name)->elements())
      ranks = std::max(ranks, rank.as_integer().value_or(0) + 1);
  return ranks;
}

}  // namespace

void export_chakra(const Scenario& scenario, const std::string& prefix,
                   const std::function<void(std::size_t, std::size_t)>& progress) {
  require_traceable(scenario);
  require_equal_microbatches(scenario, "Chakra traces");
  const std::string groups_file = prefix + ".groups.json";
  check_can_write(groups_file);
  Job job = build_programs(scenario);
  const std::int64_t step = kinds_of_steps(job).front().first;
  job = job_of_step(std::move(job), step);
  if (const std::int64_t nodes = count_nodes(job); nodes > kMaxChakraNodes)
    throw Error(ErrorKind::kUnsupported, scenario.file + ": the traces would have " +
                                             std::to_string(nodes) + " nodes, and at most " +
                                             std::to_string(kMaxChakraNodes) +
                                             " are written; lower training.global_batch_size");
  check_derived_output(groups_file, [](std::string_view old) {
    return old.starts_with('{') &&
           old.find_first_not_of("0123456789{}[]\":, \n") == std::string_view::npos;
  });
  // Other producers of traces write no file of groups.
  const auto is_exported = [&](std::string_view old) {
    return old.starts_with(chakra_bytes({})) && std::filesystem::exists(groups_file);
  };
  for (Rank rank = 0; rank < job.ranks.size(); ++rank)
    check_derived_output(chakra_file_name(prefix, rank), is_exported);
  FileSet files;
  std::optional<std::int64_t> old_ranks;
  // Further ranks would be read as part of the new export. Those of an older one are in its groups
  // or, in a pipeline, have an attribute that only stepcast writes.
  for (std::size_t rank = job.ranks.size();; ++rank) {
    const std::string file = chakra_file_name(prefix, rank);
    if (!is_existing_file(file)) break;
    if (!old_ranks) old_ranks = ranks_in_groups(groups_file);
    check_derived_output(file, [&](std::string_view old) {
      return is_exported(old) &&
             (std::cmp_less(rank, *old_ranks) || old.find("comm_way") != std::string_view::npos);
    });
    files.remove(file);
  }
  const std::vector<CostModel> costs = cost_models(scenario);
  // Rank 0 has no nodes from the first rename to the last. If the process is killed in between,
  // a replay therefore rejects the files.
  files.add(chakra_file_name(prefix, 0), chakra_bytes({}));
  files.add(groups_file, groups_json(job));
  for (auto rank = static_cast<Rank>(job.ranks.size()); rank-- > 0;) {
    files.add(chakra_file_name(prefix, rank), chakra_bytes(RankTracer(job, rank, costs).trace()));
    if (progress) progress(job.ranks.size() - rank, job.ranks.size());
  }
  files.commit();
}

}  // namespace stepcast
