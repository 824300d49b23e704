// Reads a scenario and everything that it names. Mistakes of all files are gathered, so that one
// run shows them all.
#include <algorithm>
#include <filesystem>
#include <string>
#include <tuple>
#include <utility>

#include "sim/base/copy_json.h"
#include "sim/base/plain_text.h"
#include "sim/model/composition.h"
#include "sim/model/vision_tower.h"
#include "sim/plan/adapted_model.h"
#include "sim/plan/expert_load.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/listed_schedule.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/objective.h"
#include "sim/plan/rules/compatibility.h"
#include "sim/plan/rules/feasibility.h"
#include "sim/plan/rules/quantized_model.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/plan/stage_plan.h"
#include "sim/plan/teacher.h"
#include "sim/run/offer.h"
#include "sim/scenario/cluster.h"
#include "sim/scenario/environment.h"
#include "sim/scenario/images.h"
#include "sim/scenario/lengths_file.h"
#include "sim/scenario/measured_json.h"
#include "sim/scenario/rank_placement.h"
#include "sim/scenario/scenario_fields.h"
#include "sim/scenario/scenario_reader.h"
#include "sim/scenario/setting_names.h"
#include "sim/scenario/stack_domain.h"
#include "sim/scenario/stack_reader.h"
#include "sim/topology/prices.h"
#include "sim/topology/switchgear.h"
#include "sim/topology/topology_json.h"

namespace stepcast {
namespace {

/// Fills in what the framework chooses for MoE layers on this topology. Megatron-Core captures
/// dropless experts only with static buffers, which need HybridEP and its fused MLP. The capacity
/// is that of Megatron Bridge's recipes, and the stash is Megatron-Core's default.
void settle_moe_software(Scenario& scenario) {
  using enum DispatcherLibrary;
  if (!scenario.model.experts.are_used()) return;
  Traits& traits = scenario.traits;
  ExpertPlan& plan = scenario.plan.experts;
  const bool is_static = traits.megatron_core && plan.capacity_factor == 0 &&
                         (scenario.stack.captured || plan.rank_capacity > 0);
  if (is_static && traits.expert_kernel == ExpertKernel::kTe)
    traits.expert_kernel = ExpertKernel::kFusedMlp;
  if (is_static && plan.rank_capacity == 0)
    std::tie(plan.rank_capacity, plan.stash) = std::pair(1.5, 1.1);
  if (traits.expert_kernel == ExpertKernel::kFusedDispatch && plan.rank_capacity > 0 &&
      plan.stash == 0)
    plan.stash = 1;  // Dist-MoE's capacity sizes only its scratch memory.
  // Only torchtitan's main branch has these features, and it uses DeepEP v2.
  const bool is_v2 = scenario.software.framework == Framework::kTorchtitan &&
                     (is_chunked(scenario.training.loss) || scenario.stack.captured ||
                      (traits.fused_norm && !traits.moe_graph_breaks));
  const bool is_hybrid = is_static || scenario.topology.node.gpus > 8;
  DispatcherLibrary& library = traits.dispatcher_library;
  if (library == kNative) library = is_hybrid ? kHybridEp : is_v2 ? kDeepEpV2 : kDeepEp;
  scenario.stack.dispatch_efficiency =
      dispatch_efficiency_of(library, scenario.topology.device.generation);
}

/// Reads the keys of one scenario object, in the order in which a reader of the file wants to see
/// their mistakes.
class ScenarioReader {
 public:
  /// `open_gpus`: the plan is still to be chosen, for so many GPUs; 0: for those of the scenario.
  ScenarioReader(const JsonValue& root, const Library& library,
                 const std::optional<Placement>& placement,
                 std::optional<std::int64_t> open_gpus = std::nullopt)
      : references_(library, problems_),
        fields_(root, problems_),
        placement_(placement),
        open_gpus_(open_gpus) {
    scenario_.file = file_of(root);
  }

  /// Reads a scenario whose step is recorded, and so has neither a model nor a plan.
  Scenario read_without_workload() && {
    has_plan_ = false;
    read_name_and_fields();
    read_cluster();
    if (fields_.has("stack") || fields_.has("capture")) read_software();
    for (const char* key : {"model", "plan", "training", "teacher"})
      if (fields_.child(key))
        fields_.reject(key,
                       "cannot be set for a captured script; change the script's own arguments, "
                       "and capture it again");
    scenario_.num_gpus = fields_.integer("num_gpus", kGpus);
    return finish();
  }

  Scenario read() && {
    if (fields_.has("capture")) return std::move(*this).read_without_workload();
    if (fields_.has("jobs") && !fields_.has("model")) {
      fields_.reject("jobs",
                     "shows that this file describes several jobs on a shared cluster, not one "
                     "scenario; run `stepcast jobs` on it");
      problems_.raise_if_any();
    }
    if (const auto rl = fields_.child("rl"); rl && !rl->is_object()) {
      fields_.reject("rl", "must be an object; remove it unless the job is an RL step");
    } else if (rl) {
      fields_.reject_as_unsupported("rl",
                                    ": an RL step is supported only by predict, memory, search, "
                                    "check, profile and export verl");
      problems_.raise_if_any();
    }
    read_name_and_fields();
    const auto model = part("model", &Library::model_file);
    if (model) scenario_.model = read_model(*model, problems_);
    const bool has_unread_parts = model && model->member("parts") && !problems_.empty();
    // A training without a sequence length is one on images, with texts of the model's own length.
    if (const auto training = fields_.value().member("training"))
      scenario_.model = training->member("seq_len") || training->member("lengths") ||
                                (training->member("images") && scenario_.model.vision)
                            ? with_text_of_training(scenario_.model, problems_)
                            : with_vision_tower(scenario_.model, problems_);
    read_cluster();
    read_software();
    read_step(has_unread_parts);
    if (model) apply_quantized_model(*model, scenario_.training, problems_);
    if (const auto teacher = fields_.child("teacher")) read_teacher_from(*teacher);
    if (problems_.empty()) take_software_defaults();
    return finish();
  }

 private:
  void read_name_and_fields() {
    scenario_.name = std::filesystem::path(scenario_.file).stem().string();
    read_fields(scenario_fields(), fields_, problems_, scenario_);
  }

  /// Reads the fields that depend on the number of GPUs, and throws if there was any problem.
  Scenario finish() {
    read_placement();
    take_cluster();
    if (const auto run = fields_.child("run")) read_run(*run);
    take_natural_routing(scenario_.model, starts_from_trained_model(), scenario_.training);
    scenario_.published =
        read_measurements(fields_, open_gpus_ ? kMaxGpus : scenario_.num_gpus, problems_);
    // A plan that is still to be chosen, or a job that shares a cluster, is not the measured run.
    if (scenario_.published.is_own && (open_gpus_ || placement_)) scenario_.published = {};
    scenario_.environment = read_job_environment(fields_.child("environment"), problems_);
    for (const Note& warning : read_left_out(fields_.child("left_out"), problems_))
      scenario_.add_input_warning(warning);
    if (!scenario_.ignored_settings.empty())
      scenario_.add_input_warning(ignored_settings_warning(scenario_.ignored_settings));
    fields_.child("quote");           // what was predicted when it was frozen: report/quote.h
    fields_.child("other_releases");  // predict/load/other_releases.h reads it
    fields_.finish();
    problems_.raise_if_any();
    return std::move(scenario_);
  }

  /// Returns whether the job has a sign of fine-tuning. Pretraining always packs its samples.
  bool starts_from_trained_model() const {
    const Training& training = scenario_.training;
    return training.adapters || is_dpo(training) || scenario_.run.counts_epochs() ||
           (has_lengths(training) && training.lengths->batching < Batching::kPacked) ||
           is_data_parallel_only(scenario_.software.framework);
  }

  std::optional<JsonValue> part(std::string_view key, ShippedFile shipped) {
    const auto value = fields_.required_child(key, kReference);
    return value ? references_.follow(*value, shipped) : std::nullopt;
  }

  /// The topology given from outside; the scenario may still name one.
  std::optional<JsonValue> topology() {
    if (!placement_) return part("topology", &Library::topology_file);
    fields_.child("topology");
    return placement_->topology;
  }

  std::optional<JsonValue> device_profile_on(const std::optional<JsonValue>& topology) {
    const auto own = fields_.child("device_profile");
    const auto optional = fields_.child("optional_device_profile");
    const auto root =
        optional ? references_.follow(*optional, &Library::device_profile_file) : std::nullopt;
    const bool applies = root && topology &&
                         is_timed_on(read_device_profile(*root, problems_),
                                     references_.topology(*topology).device.name);
    return applies && !own ? optional : own;
  }

  void read_cluster() {
    const std::size_t mistakes = problems_.all().size();
    const auto topology = this->topology();
    cluster_.emplace(topology,
                     OwnProfiles{.device = device_profile_on(topology),
                                 .network = fields_.child("network_profile")},
                     references_, problems_);
    if (const auto prices = fields_.child("prices")) {
      Fields fields(*prices, problems_);
      read_prices(fields, cluster_->cluster.topology);
      if (const auto terms = fields.child("terms"))
        scenario_.rental_terms =
            std::make_shared<const Offer>(read_rental_terms(*terms, problems_));
      fields.finish();
      scenario_.own_prices = true;
      scenario_.own_rent = prices->member("price_per_gpu_hour").has_value();
    }
    if (const auto choices = fields_.child("collectives"))
      cluster_->cluster.network_profile.choices = read_collective_choices(*choices, problems_);
    cluster_is_sound_ = topology && problems_.all().size() == mistakes;
  }

  void take_cluster() {
    Cluster& cluster = cluster_->cluster;
    std::vector<std::size_t> group_of_rank;
    if (cluster_is_sound_) {
      const std::vector<NodeGroup> groups = cluster.topology.all_groups();
      group_of_rank = groups_of_ranks(groups);
      std::vector<bool> in_use(groups.size());
      for (const std::size_t group : group_of_rank) in_use[group] = true;
      cluster_->read_devices(in_use, num_ranks());
    }
    if (!cluster.further_devices.empty())
      for (const std::size_t group : group_of_rank)
        scenario_.device_of_rank.push_back(cluster.device_of_group[group]);
    scenario_.topology = std::move(cluster.topology);
    scenario_.device_profile = std::move(cluster.device_profile);
    scenario_.network_profile = std::move(cluster.network_profile);
    scenario_.further_devices = std::move(cluster.further_devices);
    if (!stack_ || !problems_.empty()) return;
    for (DeviceKind& kind : scenario_.further_devices) kind.stack = stack_for(kind.device).profile;
    std::vector<NodeGroup>& groups = scenario_.topology.node_groups;
    if (groups.empty() || group_of_rank.empty()) return;
    drop_unused_first_device(groups[group_of_rank.front()]);
    if (placement_) groups = with_own_nodes_first(std::move(groups), group_of_rank);
  }

  /// Device 0 selects the stack's options and names the job. If no rank runs on it, it is replaced
  /// by the device of `first`, the group of rank 0.
  void drop_unused_first_device(const NodeGroup& first) {
    std::vector<std::uint32_t>& numbers = scenario_.device_of_rank;
    if (numbers.empty() || std::ranges::count(numbers, 0U) > 0) return;
    const std::uint32_t own = numbers.front();
    const auto kind = scenario_.further_devices.begin() + (own - 1);
    scenario_.topology.device = first.device;
    scenario_.topology.device_profile = first.device_profile;
    scenario_.device_profile = std::move(kind->device_profile);
    scenario_.network_profile = std::move(kind->network_profile);
    scenario_.further_devices.erase(kind);
    for (std::uint32_t& number : numbers)
      if (number >= own) number = number == own ? 0 : number - 1;
    if (scenario_.further_devices.empty()) numbers.clear();
    take_stack(first.device);
  }

  /// Where another file says the place, it counts; unless it leaves it to the scenario.
  void read_placement() {
    const auto value = fields_.child("placement");
    if (!value || !cluster_is_sound_ || !problems_.empty()) return;
    if (placement_ && !placement_->by_scenario) return;
    const Topology& topology = cluster_->cluster.topology;
    scenario_.placement = read_node_placement(*value, topology, scenario_.num_gpus, problems_);
    if (!scenario_.placement.nodes.empty())
      gpus_ = gpus_on(scenario_.placement.nodes, topology, scenario_.num_gpus);
  }

  std::int64_t num_ranks() const {
    return open_gpus_ || !has_plan_ ? scenario_.num_gpus : scenario_.plan.world_size();
  }

  /// All GPUs when the plan can't be told.
  std::vector<std::size_t> groups_of_ranks(const std::vector<NodeGroup>& groups) const {
    std::vector<std::size_t> of_gpu;
    for (std::size_t g = 0; g < groups.size(); ++g)
      of_gpu.insert(of_gpu.end(),
                    static_cast<std::size_t>(groups[g].num_nodes * groups[g].node.gpus), g);
    if (!problems_.empty()) return of_gpu;
    std::vector<std::size_t> of_rank;
    const std::int64_t ranks = std::min(num_ranks(), std::ssize(of_gpu));
    for (std::int64_t rank = 0; rank < ranks; ++rank)
      if (const std::size_t gpu = gpu_of(rank); gpu < of_gpu.size()) of_rank.push_back(of_gpu[gpu]);
    return of_rank;
  }

  std::size_t gpu_of(std::int64_t rank) const {
    const std::vector<std::uint32_t>& gpus = gpus_.empty() && placement_ ? placement_->gpus : gpus_;
    const auto place = static_cast<std::size_t>(rank);
    if (!gpus.empty()) return place < gpus.size() ? gpus[place] : kNoGpu;
    return static_cast<std::size_t>((placement_ ? placement_->first_gpu : 0) + rank);
  }

  void read_software() {
    stack_ = part("stack", &Library::stack_file);
    if (stack_) take_stack(cluster_->cluster.topology.device);
  }

  void take_stack(const Device& device) {
    Stack stack = stack_for(device);
    scenario_.traits = stack.traits;
    scenario_.traits.stage_balance =
        scenario_.plan.stage_balance.value_or(stack.traits.stage_balance);
    scenario_.stack = std::move(stack.profile);
    scenario_.software = std::move(stack.software);
  }

  Stack stack_for(const Device& device) {
    return StackReader(references_, problems_, device.generation).read(*stack_);
  }

  /// With `has_unread_parts`, it is not known whether the model needs a sequence length.
  void read_step(bool has_unread_parts) {
    constexpr std::string_view kPlan =
        "an object; `stepcast search FILE -o OUTPUT` finds and saves the best plan";
    const auto plan = open_gpus_ ? fields_.child("plan") : fields_.required_child("plan", kPlan);
    if (plan) {
      scenario_.plan = read_plan(*plan, problems_);
      check_schedule(*plan);
      scenario_.traits.stage_balance =
          scenario_.plan.stage_balance.value_or(scenario_.traits.stage_balance);
    }
    if (const auto training = fields_.required_child("training")) {
      const std::string samples = has_unread_parts && !training->member("seq_len")
                                      ? "samples"
                                      : composition_of(scenario_.model).samples;
      scenario_.training = read_training_of(*training, problems_, samples);
      read_files_of(*training);
      if (problems_.empty()) add_images(*training, scenario_.model, scenario_.training, problems_);
      if (scenario_.training.adapters && problems_.empty())
        settle_adapters(*training->member("adapters"));
    }
    scenario_.num_gpus = plan || open_gpus_.value_or(0) > 0
                             ? fields_.integer("num_gpus", kGpus, scenario_.plan.world_size())
                             : fields_.integer("num_gpus", kGpus);
    if (open_gpus_.value_or(0) > 0) scenario_.num_gpus = *open_gpus_;
    if (plan && !plan->member("dp")) derive_dp(*plan);
    if (plan) shard_bf16_optimizer();
  }

  /// Without ZeRO, DeepSpeed's pipeline engine trains bf16 weights with its BF16_Optimizer, which
  /// shards the fp32 state over the replicas (_do_optimizer_sanity_check in runtime/engine.py).
  void shard_bf16_optimizer() {
    Plan& plan = scenario_.plan;
    const Traits& traits = scenario_.traits;
    const bool applies = traits.sharded_bf16_optimizer || (traits.deepspeed_engine && plan.pp > 1);
    if (!applies || plan.zero_stage != 0 || plan.dp == 1 ||
        scenario_.training.precision != Dtype::kBf16)
      return;
    plan.zero_stage = 1;
    scenario_.add_input_warning(
        warning_note("sharded_bf16_optimizer",
                     "plan.zero_stage = 0 is predicted as stage 1, because DeepSpeed's bf16 "
                     "optimizer shards its state"));
  }

  /// Returns what the scenario states at `path`, for the conditions of a DefaultRule.
  std::optional<std::string> stated(const std::string& path) const {
    if (path == "moe") return scenario_.model.experts.are_used() ? "true" : "false";
    if (path == "generation") {
      const std::string& own = cluster_->cluster.topology.device.generation;
      const std::string& earlier = find_generation(own).software_of;
      return earlier.empty() ? own : earlier;
    }
    if (std::ranges::count(scenario_.software.stated, path) > 0) return "stated";
    const auto value = path.starts_with("stack.") ? std::nullopt : member_at(fields_.value(), path);
    return value && !value->is_null() ? std::optional(json_or_text(*value)) : std::nullopt;
  }

  void take_software_defaults() {
    static const DefaultRule pure_bf16{"training.master_weights", "false"};
    static const DefaultRule chunked_loss{"training.loss", "chunked"};
    Software& software = scenario_.software;
    const auto get = [&](const std::string& path) { return stated(path); };
    const auto is_own = [](const DefaultRule& rule, const DefaultRule& own) {
      return rule.path == own.path && rule.value == own.value;
    };
    if (software.pure_bf16 && pure_bf16.fills(get)) take_default(pure_bf16);
    for (const DefaultRule& rule : software.defaults->recipe)
      if (!is_own(rule, pure_bf16) && !is_own(rule, chunked_loss) && rule.fills(get))
        take_default(rule);
    if (software.chunked_loss && chunked_loss.fills(get)) take_default(chunked_loss);
    if (software.framework == Framework::kAny || !scenario_.imported_from.empty()) return;
    for (const DefaultRule& rule : software.defaults->untuned)
      if (rule.fills(get)) software.untuned.push_back(&rule);
  }

  /// Sets the field of `rule`. Returns false if that field, or then another one, is invalid.
  template <typename Owner>
  bool set_default(FieldTable<Owner> table, const DefaultRule& rule, Owner& owner) {
    const std::vector<std::string> keys = split_at(rule.path, ".");
    const FieldRow<Owner>* row = find_field(table, keys[1]);
    if (keys.size() > 2) row = find_field(row->members(), keys[2]);
    const std::string value =
        is_listed(rule.value, "true false") ? rule.value : '"' + rule.value + '"';
    Fields fields(parse_json("{\"" + keys.back() + "\": " + value + "}", "").root(), problems_);
    const Owner before = owner;
    read_field(*row, fields, problems_, owner);
    return row->applies(owner) && std::ranges::none_of(table, [&](const FieldRow<Owner>& other) {
             return other.applies(before) && !other.applies(owner) && !has_default(other, owner);
           });
  }

  /// Applies `rule`, unless a feature of the job excludes its value.
  void take_default(const DefaultRule& rule) {
    const auto conflicts = [&, &model = scenario_.model](const Plan& plan, const Training& step) {
      return check_compatibility(model, layer_types(model), plan, step, scenario_.traits).size();
    };
    Plan plan = scenario_.plan;
    Training training = scenario_.training;
    if (rule.path.starts_with("plan.") ? !stated("plan") || !set_default(plan_fields(), rule, plan)
                                       : !set_default(training_fields(), rule, training))
      return;
    if (conflicts(plan, training) <= conflicts(scenario_.plan, scenario_.training)) {
      scenario_.plan = std::move(plan);
      scenario_.training = std::move(training);
      scenario_.software.taken.push_back(&rule);
    } else if (is_chunked(training.loss) != is_chunked(scenario_.training.loss)) {
      scenario_.add_input_warning(warning_note("no_chunked_loss",
                                               "the stack's chunked loss is not supported for this "
                                               "job, so all logits are held at once"));
    } else if (rule.path == "training.master_weights") {
      scenario_.add_input_warning(warning_note(
          "no_pure_bf16",
          "the stack's pure bf16 is not supported for this job, so it has fp32 master weights"));
    }
  }

  void settle_adapters(const JsonValue& given) {
    using enum ModuleNaming::Rule;
    const Model& model = scenario_.model;
    Adapters& adapters = field_access::to_change(scenario_.training.adapters);
    const bool is_peft = scenario_.software.framework == Framework::kAccelerate;
    adapters.naming = module_naming(model, is_peft ? kSameWeights : kAny);
    if (const auto dropped = drop_sliced_targets(model, adapters); !dropped.empty())
      scenario_.add_input_warning(warning_note(
          "fused_lora_targets",
          "in Transformers, " + model.name + " has no modules " + json_list(dropped, true) +
              (dropped == adapters.targets
                   ? ", so PEFT rejects these targets; they are predicted as if it had them"
                   : ", so the adapters are on " + json_list(adapters.targets, true))));
    check_adapters(model, adapters, given, problems_);
    if (!embeds_images(model) || std::ranges::count(adapters.targets, "all_linear") == 0) return;
    if (const Part& patches = composition_of(model).parts.front();
        patches.modules && !patches.frozen)
      scenario_.add_input_warning(
          warning_note("no_patch_adapter",
                       "the small adapter of all_linear on the patch embedding is left out"));
  }

  /// The replicas take the GPUs that the other degrees leave.
  void derive_dp(const JsonValue& given) {
    Plan& plan = scenario_.plan;
    const std::int64_t replica = plan.tp * plan.cp * plan.pp;
    if (scenario_.num_gpus % replica == 0) plan.dp = scenario_.num_gpus / replica;
    if (plan.servers.are_used() && !plan.servers.waits && !given.member("sites"))
      plan.sites = plan.dp;
  }

  void read_teacher_from(const JsonValue& value) {
    Model model;
    if (value.is_object()) {
      const auto name = value.member("model");
      if (!name)
        problems_.add(value.problem(".model: missing; expected " + std::string(kReference)));
      const auto root = name ? references_.follow(*name, &Library::model_file) : std::nullopt;
      if (root) model = read_model(*root, problems_);
      if (root) reject_quantized_teacher(*root, problems_);
      add_teacher_images(value, scenario_.model, model, problems_);
    }
    scenario_.training.teacher =
        std::make_shared<const Teacher>(read_teacher(value, std::move(model), problems_));
  }

  /// Calls `read` with the text of the field `key` of `object`, if it is a string. Errors without a
  /// file are reported at that field.
  template <typename Read>
  void read_text_of(const JsonValue& object, std::string_view key, Read read) {
    const auto value = object.member(key);
    if (!value || !value->is_string()) return;
    try {
      read(*value->as_string());
    } catch (const Error& error) {
      for (const Problem& problem : error.problems())
        problems_.add(problem.file.empty() ? value->problem(": " + problem.message) : problem);
    }
  }

  std::string path_beside(const JsonValue& object, const std::string& name) const {
    return path_from(folder_of(object), name, references_.shipped());
  }

  void check_schedule(const JsonValue& plan) {
    if (plan.member("schedule_rows")) return;
    read_text_of(plan, "schedule", [&](const std::string& name) {
      if (is_schedule_file(name))
        field_access::to_change(scenario_.plan.stages).schedule =
            std::make_shared<const ListedSchedule>(read_schedule_file(path_beside(plan, name)));
      else
        find_schedule(scenario_.plan.schedule);
    });
  }

  void read_files_of(const JsonValue& training) {
    read_text_of(training, "expert_load", [&](const std::string& name) {
      scenario_.training.expert_load = std::make_shared<const ExpertLoad>(
          read_expert_load(read_json_file(path_beside(training, name)).root(), problems_));
    });
    read_text_of(training, "lengths", [&](const std::string& name) {
      field_access::to_change(scenario_.training.lengths).listed =
          read_lengths_file(path_beside(training, name));
    });
  }

  void read_run(const JsonValue& value) {
    scenario_.run = read_run_settings(value, problems_);
    if (scenario_.run.samples == 0 || !has_lengths(scenario_.training)) return;
    SequenceLengths& lengths = field_access::to_change(scenario_.training.lengths);
    lengths.samples = scenario_.run.samples;
    lengths.epochs = scenario_.run.epochs;
  }

  Problems problems_;
  References references_;
  Fields fields_;
  static constexpr std::int64_t kMaxGpus = 1'000'000;
  static constexpr IntegerRange kGpus = {.min = 1, .max = kMaxGpus};
  static constexpr std::size_t kNoGpu = ~std::size_t{0};
  const std::optional<Placement>& placement_;
  std::optional<std::int64_t> open_gpus_;
  std::optional<ClusterReader> cluster_;
  bool cluster_is_sound_ = false, has_plan_ = true;
  std::optional<JsonValue> stack_;
  std::vector<std::uint32_t> gpus_;  // by rank, where the scenario says its place
  Scenario scenario_;
};

/// What follows from all of the files together.
Scenario completed(Scenario scenario, const Library& library, bool on_own_nodes,
                   std::int64_t other_gpus = 0) {
  if (scenario.topology.hardware.has_costs()) {
    const std::int64_t all = scenario.topology.num_gpus();
    const Switchgear gear = count_switchgear(scenario.topology, all);
    scenario.network_price_per_gpu = gear.price / static_cast<double>(all);
    scenario.network_power_per_gpu = gear.power / static_cast<double>(all);
  }
  scenario.topology = with_host_software(std::move(scenario.topology), scenario.network_profile);
  if (on_own_nodes && !scenario.placement.nodes.empty())
    scenario.topology = placed(std::move(scenario.topology), scenario.placement.nodes);
  scenario.topology.node = scenario.topology.all_groups().front().node;
  apply_environment(scenario, library, other_gpus);
  take_node_of_experts(scenario);
  settle_moe_software(scenario);
  if (on_own_nodes) place_ranks(scenario);
  scenario.topology.price_per_gpu_hour = mean_rent(scenario.topology, scenario.num_gpus);
  scenario.training.formats.transposed_copies =
      scenario.topology.device.capabilities().transposed_copies;
  // All devices run one program, which must have the copies that any of them needs.
  for (const DeviceKind& kind : scenario.further_devices)
    scenario.training.formats.transposed_copies |= kind.device.capabilities().transposed_copies;
  return scenario;
}

}  // namespace

void require_described(const Scenario& scenario, std::string_view what) {
  if (scenario.capture.file.empty()) return;
  throw Error(
      ErrorKind::kUnsupported,
      {{.file = scenario.file,
        .path = "capture",
        .message =
            ": " + std::string(what) +
            " needs a model and a plan, which a captured script does not have; `stepcast search "
            "--deadline` chooses its GPUs, and `stepcast tune --vary` its arguments"}});
}

std::vector<Problem> plan_problems(const Scenario& scenario, const Plan& plan) {
  return check_plan(scenario.model, plan, scenario.training, scenario.topology, scenario.num_gpus,
                    scenario.traits);
}

void take_node_of_experts(Scenario& scenario) {
  ExpertPlan& experts = scenario.plan.experts;
  if (experts.dispatcher == ExpertPlan::Dispatcher::kByNode)
    experts.node_gpus = scenario.placement.gpus_per_node > 0 ? scenario.placement.gpus_per_node
                                                             : scenario.topology.node.gpus;
}

Scenario read_scenario_files(const JsonValue& root, const Library& library,
                             const std::optional<Placement>& placement) {
  Scenario scenario =
      completed(ScenarioReader(root, library, placement).read(), library, !placement);
  if (placement && placement->by_scenario && can_leave_gpus_idle(scenario.topology)) {
    // The job shares whole nodes with others, so its topology stays as it is.
    scenario.placement.gpus_per_node = gpus_per_node(scenario, scenario.plan);
    take_node_of_experts(scenario);
  }
  scenario.newer_stack = newer_stack(scenario, library);
  return scenario;
}

Scenario read_scenario_without_workload(const JsonValue& root, const Library& library) {
  const std::optional<Placement> own_nodes;
  return completed(ScenarioReader(root, library, own_nodes).read_without_workload(), library, true);
}

OpenScenario read_open_scenario_files(const JsonValue& root, const Library& library,
                                      std::int64_t num_gpus,
                                      const std::optional<Placement>& placement,
                                      std::int64_t other_gpus) {
  OpenScenario open{.scenario = completed(ScenarioReader(root, library, placement, num_gpus).read(),
                                          library, true, other_gpus),
                    .has_plan = root.member("plan").has_value()};
  if (num_gpus > 0 && open.scenario.plan.world_size() != num_gpus) open.has_plan = false;
  open.scenario.newer_stack = newer_stack(open.scenario, library);
  return open;
}

}  // namespace stepcast
