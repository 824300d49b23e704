// The fields of a plan's nested objects: between_sites, gradient_compression and servers. Each
// object also has a check function for the rules that its field declarations cannot express.
#pragma once

#include "sim/plan/compressors.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/gossip_graphs.h"
#include "sim/plan/sites.h"

namespace stepcast {

void apply_site_method(Plan& plan, const FieldValue& index);
void read_gossip_graph(const JsonValue& graph, Problems& problems, Plan& plan);
std::string gossip_graph_json(const Plan& plan);
void check_between_sites(Fields& fields, Plan& plan);
void check_gradient_compression(Fields& fields, Plan& plan);
void check_parameter_servers(Fields& fields, Plan& plan);

inline constexpr std::string_view kSitePatterns[] = {"all_reduce", "gossip"};
inline constexpr std::string_view kSiteExchanges[] = {"weights", "weight_changes", "gradients"};
inline constexpr std::string_view kSiteWires[] = {"fp32", "bf16", "fp16", "int8"};
inline constexpr std::string_view kOuterOptimizers[] = {"nesterov", "sgd"};
inline constexpr std::string_view kServerShares[] = {"even", "hashed"};

template <auto kMember>
constexpr FieldRow<Plan> site_field(std::string_view key, std::string_view description) {
  return field<&Plan::between_sites, kMember>(key, description);
}

inline constexpr FieldRow<Plan> kOuterOptimizerFields[] = {
    site_field<&BetweenSites::optimizer>("name", "The outer optimizer")
        .one_of(choices_in<kOuterOptimizers>),
    site_field<&BetweenSites::learning_rate>("learning_rate", "Its learning rate")
        .positive_up_to(10),
    site_field<&BetweenSites::momentum>("momentum", "Its momentum").range(0, 0.9999),
};

inline constexpr FieldRow<Plan> kBetweenSitesFields[] = {
    text_field<Plan>("method",
                     "A published method, which sets the defaults of the other fields (`stepcast "
                     "list site_methods`)",
                     FieldRow<Plan>{}.get, apply_site_method)
        .one_of(names_in<site_method_table>),
    site_field<&BetweenSites::pattern>(
        "pattern", "`all_reduce` averages over all sites, `gossip` with a few peers")
        .one_of(choices_in<kSitePatterns>)
        .always_written()
        .by_default("required without `method`"),
    site_field<&BetweenSites::exchange>(
        "exchange",
        "`weights` are averaged (local SGD, gossip); an outer optimizer steps along the mean of "
        "the `weight_changes` (DiLoCo); fp32 `gradients` are gossiped before the optimizer step "
        "(GossipGraD)")
        .one_of(choices_in<kSiteExchanges>),
    site_field<&BetweenSites::period>("period", "Steps between two exchanges").range(1, 1e5),
    site_field<&BetweenSites::wire>(
        "wire", "Data type on the wire. `int8` is timed only, without its scales")
        .one_of(choices_in<kSiteWires>),
    site_field<&BetweenSites::delay>(
        "delay",
        "With `gossip`, 1 overlaps the messages with the next step and applies them a step late. "
        "With `weight_changes`, training continues for this many steps while the changes are sent; "
        "then a site moves halfway to the new global weights. Such a run cannot be saved")
        .range(0, 1000),
    site_field<&BetweenSites::fragments>(
        "fragments",
        "With `all_reduce`, the weights are split into this many fragments, each exchanged once a "
        "period in a different step (Streaming DiLoCo)")
        .range(1, 1000),
    site_field<&BetweenSites::from_step>(
        "from_step",
        "With an `all_reduce` of `weights`, earlier steps reduce fp32 gradients over all sites "
        "(post-local SGD). The figures are those of the later steps")
        .range(0, 1e9),
    site_field<&BetweenSites::own_tasks>(
        "own_tasks",
        "With an `all_reduce` of `weights`, sites are assigned to the model's tasks by their "
        "shares. Trunks are averaged; heads are never sent, and `live --save` joins them. A step "
        "takes as long as that of the slowest task"),
    custom_field<Plan>("graph",
                       "A name (`stepcast list gossip_graphs`), the offsets of a site's peers "
                       "(`[1, -1, 4]`), or such offsets for successive exchanges (`[[1], [2, 3]]`)",
                       R"({"type": ["string", "array"]})", read_gossip_graph, gossip_graph_json)
        .by_default("`one_peer_exponential`")
        .only_with("pattern \"gossip\"",
                   [](const Plan& plan) {
                     return plan.between_sites.pattern == BetweenSites::Pattern::kGossip;
                   }),
    object_field<Plan>(
        "optimizer",
        "The outer optimizer: `name` (`nesterov` or `sgd`), `learning_rate` and `momentum`",
        kOuterOptimizerFields)
        .by_default("`nesterov`, 0.7, 0.9")
        .only_with("exchange \"weight_changes\"",
                   [](const Plan& plan) {
                     return plan.between_sites.exchange == BetweenSites::Exchange::kWeightChanges;
                   }),
};

template <auto kMember>
constexpr FieldRow<Plan> compression_field(std::string_view key, std::string_view description) {
  return field<&Plan::gradient_compression, kMember>(key, description);
}

inline constexpr FieldRow<Plan> kCompressionFields[] = {
    compression_field<&GradientCompression::method>(
        "method",
        "`power_sgd` all-reduces two low-rank factors of each matrix; `sign` sends a bit per "
        "element and the mean magnitude, `one_bit_adam` the same of Adam's first moment; `top_k` "
        "all-gathers the largest elements, and `int8` a byte per element")
        .one_of(names_in<compressor_table>)
        .required(),
    compression_field<&GradientCompression::rank>("rank", "Rank of the factors")
        .range(1, 1024)
        .always_written()
        .only_with(
            "method \"power_sgd\"",
            [](const Plan& plan) { return plan.gradient_compression.method == "power_sgd"; }),
    compression_field<&GradientCompression::density>("density",
                                                     "Fraction of the elements that is sent")
        .positive_up_to(1)
        .always_written()
        .only_with("method \"top_k\"",
                   [](const Plan& plan) { return plan.gradient_compression.method == "top_k"; }),
    compression_field<&GradientCompression::error_feedback>(
        "error_feedback",
        "The compression error is added to the next step's gradients, which takes 4 bytes per "
        "parameter"),
    compression_field<&GradientCompression::from_step>(
        "from_step",
        "Earlier steps reduce uncompressed gradients. `one_bit_adam` needs 15 to 25 % of all steps "
        "before it freezes its second moment")
        .range(0, 1e9),
};

inline constexpr FieldRow<Plan> kServerFields[] = {
    field<&Plan::servers, &ParameterServers::count>(
        "count",
        "Dedicated machines without GPUs on the cluster's network; may be 0 with `on_workers`")
        .range(0, 4096)
        .required(),
    field<&Plan::servers, &ParameterServers::on_workers>(
        "on_workers",
        "GPU nodes are servers too, and the shards are sized so that all NICs are equally busy"),
    field<&Plan::servers, &ParameterServers::nic_bandwidth>(
        "nic_bandwidth", "Bandwidth of a dedicated machine, per direction")
        .by_default("that of a GPU node")
        .only_with("count above 0", [](const Plan& plan) { return plan.servers.count > 0; }),
    field<&Plan::servers, &ParameterServers::hashed>(
        "shares",
        "With `hashed`, BytePS' hash assigns the shards, and the most loaded server sets the pace")
        .one_of(choices_in<kServerShares>),
    field<&Plan::servers, &ParameterServers::waits>(
        "wait",
        "With `false`, training is asynchronous: each replica takes its optimizer step, pushes its "
        "weight changes and pulls the current weights. `sites` is the number of groups that do so, "
        "by default `dp`"),
};

}  // namespace stepcast
