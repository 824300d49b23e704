#include "sim/model/generic_block.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cctype>
#include <numeric>

namespace stepcast {
namespace {

constexpr std::string_view kStepKinds[] = {"linear", "attention", "gated_deltanet",
                                           "kda",    "mamba2",    "mamba1"};
constexpr std::string_view kStepSplits[] = {"none", "colwise", "rowwise"};

bool is_linear_step(const BlockStep& step) { return step.kind == BlockStep::Kind::kLinear; }

template <auto kMember>
constexpr FieldRow<BlockStep> linear_field(std::string_view key, std::string_view description) {
  return field<kMember>(key, description).only_with("kind linear", is_linear_step);
}
template <auto kMember>
constexpr FieldRow<BlockStep> core_field(std::string_view key, std::string_view description) {
  return field<kMember>(key, description)
      .range(1, 1e6)
      .only_with("a core", [](const BlockStep& step) { return !is_linear_step(step); });
}

void read_step_modules(const JsonValue& value, Problems& problems, BlockStep& step) {
  Fields fields(value, problems);
  for (const std::string& name : value.keys()) {
    if (name.empty() || std::ranges::any_of(name, [](unsigned char c) {
          return std::isalnum(c) == 0 && c != '_' && c != '.';
        }))
      fields.reject(name, ": a module's name must consist of letters, digits, \"_\" and \".\"");
    step.modules.push_back(name);
    step.outputs.push_back(fields.integer(name, {.min = 1, .max = 10'000'000}));
  }
}

std::string step_modules_json(const BlockStep& step) {
  if (step.modules.empty()) return "";
  JsonWriter json(JsonWriter::Layout::kOneLine);
  json.begin_object();
  for (std::size_t i = 0; i < step.modules.size(); ++i)
    json.member(step.modules[i], step.outputs[i]);
  json.end_object();
  return json.text();
}

constexpr FieldRow<BlockStep> kStepFields[] = {
    field<&BlockStep::kind>("kind", "A GEMM, or the core that mixes tokens")
        .one_of(choices_in<kStepKinds>),
    custom_field<BlockStep>("modules", "The outputs of each linear module, by its name",
                            R"({"type": "object", "additionalProperties": {"type": "integer"}})",
                            read_step_modules, step_modules_json)
        .by_default("none"),
    linear_field<&BlockStep::inputs>("inputs", "Input features").range(1, 1e7).required(),
    linear_field<&BlockStep::bias>("bias", "The modules have a bias"),
    linear_field<&BlockStep::split>(
        "split", "The role in tensor parallelism, as in Transformers' `base_model_tp_plan`")
        .one_of(choices_in<kStepSplits>),
    linear_field<&BlockStep::rows_per_token>("rows_per_token", "Rows of the GEMM for each token")
        .range(0, 1e3),
    core_field<&BlockStep::heads>("num_heads", "Query heads of attention, or value heads of a scan")
        .required(),
    core_field<&BlockStep::key_heads>("num_key_heads", "Key heads; Mamba's groups").required(),
    core_field<&BlockStep::key_dim>("key_head_dim", "Elements of a key head; Mamba's states")
        .required(),
    core_field<&BlockStep::value_dim>("value_head_dim", "Elements of a value head").required(),
    core_field<&BlockStep::window>("sliding_window", "Of attention, as in `layers`").range(0, 1e9),
};

void read_block_steps(const JsonValue& list, Problems& problems, GenericBlock& block) {
  if (!list.is_array()) problems.add(list.problem("must be a list of steps"));
  for (const JsonValue& element : list.elements()) {
    Fields fields(element, problems);
    BlockStep& step = block.steps.emplace_back();
    read_fields(block_step_fields(), fields, problems, step);
    if (is_linear_step(step) == step.modules.empty())
      fields.reject(
          "modules",
          ": a linear step needs modules such as {\"q_proj\": 4096}, and a core has none");
    if (step.key_heads > 0 && step.heads % step.key_heads != 0)
      fields.reject("num_key_heads",
                    fmt::format("= {} must divide num_heads = {}", step.key_heads, step.heads));
    if (step.split != SplitAxis::kWhole && step.rows_per_token != 1)
      fields.reject("split", "requires one row per token; remove it");
    fields.finish();
  }
}

std::string block_steps_json(const GenericBlock& block) {
  std::vector<std::string> steps;
  for (const BlockStep& step : block.steps) {
    JsonWriter json;
    json.begin_object();
    write_fields(block_step_fields(), json, step);
    json.end_object();
    steps.push_back(json.text());
  }
  return json_list(steps);
}

constexpr FieldRow<GenericBlock> kBlockFields[] = {
    custom_field<GenericBlock>("steps",
                               "The linear modules and cores, in the order in which they run",
                               R"({"type": "array", "items": {"$ref": "#/$defs/block_step"}})",
                               read_block_steps, block_steps_json)
        .by_default("none"),
    field<&GenericBlock::parameters>("parameters", "Parameters outside the steps").range(0, 1e13),
    field<&GenericBlock::kernels>("kernels", "Kernels of the remainder").range(1, 1e5),
    field<&GenericBlock::flops>("flops", "Its FLOPs per token").range(0, 1e12),
    field<&GenericBlock::saved_bytes>("saved_bytes",
                                      "Bytes per token that it saves for the backward pass")
        .range(0, 1e9),
    field<&GenericBlock::moved_bytes>("moved_bytes", "Bytes per token that it reads and writes")
        .range(0, 1e9),
    field<&GenericBlock::pair_flops>("pair_flops",
                                     "Like `flops`, for each pair of a sequence's tokens")
        .range(0, 1e6),
    field<&GenericBlock::pair_saved_bytes>("pair_saved_bytes", "Likewise").range(0, 1e5),
    field<&GenericBlock::pair_moved_bytes>("pair_moved_bytes", "Likewise").range(0, 1e5),
    field<&GenericBlock::mixes_tokens>(
        "mixes_tokens", "The remainder combines different tokens, as a convolution does"),
    field<&GenericBlock::masks_keys>(
        "masks_keys",
        "The layer's attention is sparse, and was traced as dense attention under a mask"),
    field<&GenericBlock::passes_tensors>(
        "passes_tensors", "Other tensors than the residual stream enter or leave the layer"),
};

}  // namespace

FieldTable<BlockStep> block_step_fields() { return kStepFields; }
FieldTable<GenericBlock> generic_block_fields() { return kBlockFields; }

std::vector<GenericBlock> read_generic_blocks(const JsonValue& value, Problems& problems) {
  if (!value.is_object()) problems.add(value.problem("must be an object of blocks by their names"));
  std::vector<GenericBlock> blocks;
  for (const std::string& name : value.keys()) {
    Fields fields(*value.member(name), problems);
    read_fields(generic_block_fields(), fields, problems, blocks.emplace_back(name));
    fields.finish();
  }
  return blocks;
}

std::string generic_blocks_json(const std::vector<GenericBlock>& blocks) {
  JsonWriter json;
  json.begin_object();
  for (const GenericBlock& block : blocks) {
    json.key(block.name);
    json.begin_object();
    write_fields(generic_block_fields(), json, block);
    json.end_object();
  }
  json.end_object();
  return blocks.empty() ? "" : json.text();
}

bool GenericBlock::has_split() const {
  return std::ranges::any_of(steps, [](const auto& one) { return one.split != SplitAxis::kWhole; });
}

bool GenericBlock::writes_attention() const {
  return pair_flops > 0 && pair_saved_bytes > 0 && !masks_keys && steps.size() > 1 &&
         std::ranges::none_of(steps, &BlockStep::heads);
}

bool GenericBlock::carries_state() const {
  const auto is_scan = [](const auto& one) { return one.kind > BlockStep::Kind::kAttention; };
  return (mixes_tokens && !masks_keys && !writes_attention()) ||
         std::ranges::any_of(steps, is_scan);
}

std::string why_not_sharded(const GenericBlock& block, std::int64_t hidden_size, std::int64_t tp) {
  const auto is_uneven = [&](std::int64_t size) { return size % tp != 0; };
  for (const BlockStep& step : block.steps) {
    const std::string name =
        is_linear_step(step) ? fmt::format("{}", fmt::join(step.modules, " and ")) : "its core";
    // Every rank may hold a small module whole, such as a gate with one output for each head.
    const bool is_large = 4 * step.inputs * std::reduce(step.outputs.begin(), step.outputs.end()) >
                          hidden_size * hidden_size;
    if (is_linear_step(step) ? is_large && step.split == SplitAxis::kWhole : !block.has_split())
      return fmt::format("it gives no split for {}", name);
    if (is_uneven(step.split == SplitAxis::kColumns ? step.inputs : step.key_heads) ||
        (step.split == SplitAxis::kRows && std::ranges::any_of(step.outputs, is_uneven)))
      return fmt::format("{} does not divide the size of {}", tp, name);
  }
  return "";
}

}  // namespace stepcast
