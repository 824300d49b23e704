#include "sim/apps/fit/validation/tables/kernel_rows.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>
#include <string>
#include <utility>

#include "sim/apps/fit/validation/tables/note_phrases.h"
#include "sim/base/json_writer.h"
#include "sim/base/words.h"
#include "sim/compute/dims.h"
#include "sim/compute/mixer_work.h"
#include "sim/compute/scaled_numbers.h"

namespace stepcast {
namespace {

// These phrases of `notes` are part of the table format.
constexpr std::string_view kLongRunMark = "long run";
constexpr std::string_view kProjectionMark = "_proj";
constexpr std::string_view kDeterministicMark = "deterministic";
constexpr std::string_view kLinearPathMark = "linear path";
constexpr std::string_view kIncludesCastMark = "includes cast";

using enum KernelKind;

TimedKernels skip(std::string reason) { return {.kernels = {}, .skipped = std::move(reason)}; }

TimedKernels skip_dtype(const std::string& name) {
  return skip("element type " + name + " is not modeled");
}

/// An operator of the tables and the kernels that it is made of. kFlat operators take the number of
/// elements, the others rows and columns.
enum class Shape : std::uint8_t { kFlat, kRows };
struct NamedOperator {
  std::string_view name;
  Shape shape;
  KernelKind forward;
  KernelKind backward;
};
// A function of one input moves what GELU moves, whatever the function; an addition of two tensors
// what the residual moves.
constexpr std::array<NamedOperator, 10> kOperators{{
    {"layernorm", Shape::kRows, kLayerNormForward, kLayerNormBackward},
    {"rmsnorm", Shape::kRows, kRmsNormForward, kRmsNormBackward},
    {"embedding", Shape::kRows, kEmbeddingForward, kEmbeddingBackward},
    {"gelu", Shape::kFlat, kGeluForward, kGeluBackward},
    {"relu", Shape::kFlat, kGeluForward, kGeluBackward},
    {"tanh", Shape::kFlat, kGeluForward, kGeluBackward},
    {"swiglu", Shape::kFlat, kSwigluForward, kSwigluBackward},
    {"rope", Shape::kFlat, kRotaryForward, kRotaryBackward},
    {"add", Shape::kFlat, kResidualDropoutForward, kResidualDropoutBackward},
    {"mul", Shape::kFlat, kResidualDropoutForward, kResidualDropoutBackward},
}};

struct Passes {
  std::string name;  ///< without the pass
  bool forward = false;
  bool backward = false;
};

Passes split_passes(const std::string& op) {
  if (op == "residual_add") return {.name = "add", .forward = true, .backward = false};
  const std::size_t at = op.rfind('_');
  if (at == std::string::npos) return {.name = op, .forward = true, .backward = false};
  const std::string pass = op.substr(at + 1);
  return {.name = op.substr(0, at),
          .forward = pass == "fwd" || pass == "fwd+bwd",
          .backward = pass == "bwd" || pass == "fwd+bwd"};
}

Kernel shaped(KernelKind kind, Dtype dtype, Shape shape, const std::vector<std::int64_t>& dims) {
  Kernel kernel{.kind = kind, .dtype = dtype, .causal = false, .dims = {}};
  const bool has_rows = shape == Shape::kRows;
  kernel.dims[0] = 1;
  for (std::size_t i = 0; i < dims.size() - (has_rows ? 1 : 0); ++i) kernel.dims[0] *= dims[i];
  if (has_rows) kernel.dims[1] = dims.back();
  return kernel;
}

/// Returns `kernel` with the kind of each of the row's passes, all of which must be `known`.
TimedKernels in_passes(const CsvCells& cells, Kernel kernel,
                       std::initializer_list<std::pair<const char*, KernelKind>> known) {
  const std::string pass = cells.text("pass");
  TimedKernels timed;
  std::string names;
  for (const auto& [name, kind] : known) {
    kernel.kind = kind;
    if (pass.find(name) != std::string::npos) timed.kernels.push_back(kernel);
    names.append(names.empty() ? "" : " nor ").append(name);
  }
  if (std::ssize(timed.kernels) > std::ranges::count(pass, '+')) return timed;
  return skip("pass \"" + pass + "\" is neither " + names);
}

/// Returns the kernels of the row's passes, each with the first `used` of `dims`.
TimedKernels mixer_passes(const CsvCells& cells, KernelKind forward, KernelKind backward,
                          const KernelDims& dims, std::size_t used) {
  const std::optional<Dtype> dtype = dtype_of_cell(cells.text("dtype"));
  if (!dtype) return skip_dtype(cells.text("dtype"));
  // Within these limits, the bytes of a kernel fit into 64 bits.
  constexpr std::int64_t kMostTokens = 1 << 24, kLongestSide = 1 << 21, kWidestHead = 1 << 13;
  Kernel kernel{.dtype = *dtype};
  for (std::size_t i = 0; i < used; ++i) {
    if (dims[i] < 1) return skip("the shape was not published in full");
    if (dims[i] > (i < 3 ? kLongestSide : kWidestHead) ||
        (i == 1 && dims[0] * dims[1] > kMostTokens))
      return skip("the shape is too large for any GPU");
    kernel.dims[i] = dims[i];
  }
  return in_passes(cells, kernel, {{"fwd", forward}, {"bwd", backward}});
}

TimedKernels skip_kernel(const std::string& name) {
  return skip("kernel " + name + " is not in the kernel catalog");
}

constexpr std::int64_t kMaxMoeTokens = 1 << 24;
/// DeepEP's benchmark, like DeepSeek-V3, routes a token to at most four nodes.
constexpr std::int64_t kMaxGroupsOfToken = 4;

/// Returns a one-layer model with the row's MoE sizes. The attention and vocabulary sizes are
/// placeholders, because these benchmarks measure only the MoE kernels.
Model moe_model_of(const CsvCells& cells) {
  const std::int64_t hidden = cells.integer("hidden_size").value_or(0);
  const bool gated = cells.text("impl").find("nongated") == std::string::npos;
  JsonWriter json;
  json.begin_object();
  json.member("name", "MoE layer");
  for (const char* key : {"num_layers", "num_heads", "vocab_size", "max_positions"})
    json.member(key, std::int64_t{1});
  json.member("hidden_size", hidden);
  json.member("activation", gated ? "swiglu" : "gelu");
  json.member("linear_bias", false);
  json.member("num_experts", cells.integer("num_experts").value_or(0));
  json.member("num_experts_per_tok", cells.integer("experts_per_token").value_or(0));
  json.member("moe_ffn_hidden_size", cells.integer("moe_ffn_hidden_size").value_or(hidden));
  json.end_object();
  Problems problems;
  Model model = read_model(parse_json(json.text(), "").root(), problems);
  if (problems.empty()) return model;
  const Problem& first = problems.all().front();
  throw Error(ErrorKind::kInput, first.path + " " + first.message);
}

}  // namespace

std::optional<Dtype> dtype_of_cell(const std::string& name) {
  for (const Dtype dtype :
       {Dtype::kFp32, Dtype::kTf32, Dtype::kFp16, Dtype::kBf16, Dtype::kFp8, Dtype::kFp4})
    if (name == name_of(dtype)) return dtype;
  return std::nullopt;
}

bool measured_as_in_training(const CsvCells& cells) {
  const std::string notes = cells.text("notes");
  return states_phrase(notes, kLongRunMark) || states_phrase(notes, kProjectionMark);
}

std::string attention_implementation(const CsvCells& cells) {
  const std::string notes = cells.text("notes"), impl = cells.text("impl");
  const bool deterministic = states_phrase(notes, kDeterministicMark);
  constexpr const char* kVariantMark = ", deterministic";  // as device profiles name that model
  return deterministic ? impl + kVariantMark : impl;
}

std::vector<std::int64_t> leading_shape(const std::string& text) {
  std::vector<std::int64_t> dims;
  const char* at = text.data();
  const char* end = at + text.size();
  for (;;) {
    std::int64_t dim = 0;
    const auto [stop, error] = std::from_chars(at, end, dim);
    if (error != std::errc() || dim <= 0) return {};
    dims.push_back(dim);
    // A remark may follow, but no unit or further part of a shape, as in "64 MB" or "8 x 512".
    const bool has_word = *stop == ' ' && stop[1] >= 'a' && stop[1] <= 'z' && stop[1] != 'x';
    if (stop == end || has_word || stop[*stop == ' ' ? 1 : 0] == '(') return dims;
    if (*stop != 'x') return {};
    at = stop + 1;
  }
}

TimedKernels gemm_kernels(const CsvCells& cells) {
  const std::optional<Dtype> dtype = dtype_of_cell(cells.text("dtype"));
  if (!dtype) return skip_dtype(cells.text("dtype"));
  const auto m = cells.integer("m"), n = cells.integer("n"), k = cells.integer("k");
  const std::int64_t batch = cells.integer("batch").value_or(1);
  if (m.value_or(0) < 1 || n.value_or(0) < 1 || k.value_or(0) < 1)
    return skip("m, n or k was not published");
  if (batch < 1) return skip("batch must be above 0");
  const std::string layout = cells.keyword("layout");
  if (!is_one_of(layout, {"", "?", "tn", "nn", "nt", "tt"}))
    return skip("layout " + cells.text("layout") + " must be TN, NN or NT");
  // The transposed layout of weight gradients has its own rate.
  const KernelKind kind = batch > 1        ? kBatchedGemmForward
                          : layout == "nt" ? kGemmWgrad
                                           : kGemmForward;
  TimedKernels timed{
      .kernels = {{.kind = kind, .dtype = *dtype, .causal = false, .dims = {*m, *n, *k, batch}}},
      .skipped = {}};
  // Timed as a whole layer: with the cast of its input.
  const std::string notes = cells.text("notes");
  if (size_of(*dtype) == 1 &&
      (states_phrase(notes, kLinearPathMark) || states_phrase(notes, kIncludesCastMark)))
    timed.kernels.push_back(cast_kernel(*m * *k, Bytes(*m * *k / (*dtype == Dtype::kFp4 ? 2 : 1))));
  return timed;
}

TimedKernels attention_kernels(const CsvCells& cells) {
  const std::optional<Dtype> dtype = dtype_of_cell(cells.text("dtype"));
  if (!dtype) return skip_dtype(cells.text("dtype"));
  if (cells.text("impl") == "unfused")
    return skip("unfused attention is several kernels, which depend on the training stack");
  const auto batch = cells.integer("batch"), heads = cells.integer("heads"),
             seq = cells.integer("seq"), head_dim = cells.integer("head_dim");
  if (!batch || !heads || !seq || !head_dim) return skip("the shape was not published in full");
  const std::int64_t kv_heads = cells.integer("kv_heads").value_or(*heads);
  if (std::min({*batch, *heads, kv_heads, *seq, *head_dim}) < 1)
    return skip("batch, heads, kv_heads, seq and head_dim must be above 0");
  return in_passes(cells,
                   {.dtype = *dtype,
                    .causal = cells.flag("causal").value_or(false),
                    .dims = {*batch, *heads, kv_heads, *seq, *seq, *head_dim}},
                   {{"fwd", kFlashAttentionForward}, {"bwd", kFlashAttentionBackward}});
}

TimedKernels convolutions(const CsvCells& cells) {
  // PyTorch's default: products of fp32 images are rounded to TF32 where the GPU can.
  const std::string type = cells.text("dtype");
  const std::optional<Dtype> dtype = dtype_of_cell(type == "fp32/tf32" ? "tf32" : type);
  if (!dtype) return skip_dtype(type);
  ConvolutionDims shape;
  const std::array<std::pair<const char*, std::int64_t ConvolutionDims::*>, 8> fields{{
      {"batch", &ConvolutionDims::images},
      {"c_in", &ConvolutionDims::in_channels},
      {"h", &ConvolutionDims::height},
      {"w", &ConvolutionDims::width},
      {"c_out", &ConvolutionDims::out_channels},
      {"r", &ConvolutionDims::window_height},
      {"s", &ConvolutionDims::window_width},
      {"stride", &ConvolutionDims::stride},
  }};
  for (const auto& [column, field] : fields) {
    shape.*field = cells.integer(column).value_or(0);
    if (shape.*field < 1) return skip(std::string(column) + " was not published");
  }
  shape.padding = cells.integer("pad").value_or(0);
  if (shape.padding < 0 || shape.window_height > shape.height + 2 * shape.padding ||
      shape.window_width > shape.width + 2 * shape.padding)
    return skip("the window does not fit into the image");
  return in_passes(
      cells, {.dtype = *dtype, .dims = to_dims(shape)},
      {{"fwd", kConvolutionForward}, {"dgrad", kConvolutionDgrad}, {"wgrad", kConvolutionWgrad}});
}

TimedKernels linear_attention_kernels(const CsvCells& cells) {
  const auto size = [&](const char* column) { return cells.integer(column).value_or(0); };
  const std::string name = cells.text("kernel");
  if (name == "causal_conv") {
    const CausalConvDims dims{size("batch"), size("seq"), size("channels"),
                              cells.integer("window").value_or(4)};
    return mixer_passes(cells, kCausalConvForward, kCausalConvBackward, to_dims(dims), 4);
  }
  const KernelDims dims =
      to_dims(ScanDims{size("batch"), size("seq"), size("key_heads"), size("value_heads"),
                       size("key_dim"), size("value_dim"), name == "kda" ? size("key_dim") : 1});
  if (name == "gated_delta_rule" || name == "kda")
    return mixer_passes(cells, kDeltaRuleForward, kDeltaRuleBackward, dims, 7);
  if (name == "mamba2_scan")
    return mixer_passes(cells, kMambaScanForward, kMambaScanBackward, dims, 7);
  return skip_kernel(name);
}

TimedKernels sparse_attention_kernels(const CsvCells& cells) {
  const auto size = [&](const char* column) { return cells.integer(column).value_or(0); };
  const std::string name = cells.text("kernel");
  // The table has no head sizes: they are those of DeepSeek-V3.2 and GLM-5.
  const KernelDims dims =
      to_dims(SparseDims{size("batch"), size("seq"), size("seq"), size("top_k"), size("heads"),
                         name == "index_scores" ? 128 : 576, 512});
  if (name == "sparse_attention")
    return mixer_passes(cells, kSparseAttentionForward, kSparseAttentionBackward, dims, 7);
  if (name == "index_scores")
    return mixer_passes(cells, kIndexScoresForward, kIndexScoresBackward, dims, 6);
  if (name != "top_k") return skip_kernel(name);
  if (cells.text("pass") != "fwd") return skip("top_k has only a forward pass");
  return mixer_passes(cells, kChooseKeys, kChooseKeys, dims, 4);
}

TimedKernels memory_kernels(const CsvCells& cells) {
  const std::optional<Dtype> dtype = dtype_of_cell(cells.text("dtype"));
  if (!dtype) return skip_dtype(cells.text("dtype"));
  const std::string op = cells.text("op");
  const Passes passes = split_passes(op);
  const std::vector<std::int64_t> dims = leading_shape(cells.text("elements_shape"));
  for (const NamedOperator& row : kOperators) {
    if (row.name != passes.name) continue;
    if (dims.size() < (row.shape == Shape::kRows ? 2u : 1u))
      return skip("the shape can't be read; write it as in 512x4096");
    TimedKernels timed;
    if (passes.forward) timed.kernels.push_back(shaped(row.forward, *dtype, row.shape, dims));
    if (passes.backward) timed.kernels.push_back(shaped(row.backward, *dtype, row.shape, dims));
    return timed.kernels.empty() ? skip("operator " + op + " names no pass") : timed;
  }
  return skip("operator " + op +
              " is not in the kernel catalog, or its memory traffic depends on the training stack");
}

OperatorGraph moe_layer_of(const CsvCells& cells, std::int64_t tokens, Dtype dtype,
                           const ExpertShape& place, std::int64_t router_groups) {
  Model model = moe_model_of(cells);
  if (tokens < 1 || tokens > kMaxMoeTokens)
    throw Error(ErrorKind::kInput,
                "the tokens of a GPU must be between 1 and " + std::to_string(kMaxMoeTokens));
  if (!model.experts.are_used() || model.experts.count % place.ranks != 0)
    throw Error(ErrorKind::kInput, "num_experts must be a positive multiple of the " +
                                       std::to_string(place.ranks) + " expert-parallel GPUs");
  model.experts.groups = router_groups;
  model.experts.groups_per_token = std::min(router_groups, kMaxGroupsOfToken);
  LocalShape shape;
  shape.seq_len = tokens;
  shape.dtype = dtype;
  if (dtype == Dtype::kFp4) shape.recipe = ScaleRecipe::kNvfp4;
  // Only the forward pass is measured, so no transposed copies are needed for backward GEMMs.
  shape.transposed_copies = false;
  shape.experts = place;
  return layer_graph(model, shape);
}

TimedKernels expert_kernels(const CsvCells& cells) {
  const auto skipped = [](std::string reason) {
    return TimedKernels{.kernels = {}, .skipped = std::move(reason)};
  };
  const std::optional<Dtype> dtype = dtype_of_cell(cells.text("dtype"));
  if (!dtype) return skipped("element type " + cells.text("dtype") + " is not modeled");
  if (const std::string pass = cells.text("pass"); !pass.empty() && pass != "fwd")
    return skipped("pass \"" + pass + "\" is not supported for experts; fwd is");
  const std::int64_t ep = cells.integer("ep").value_or(1);
  if (ep < 1 || cells.integer("tokens") < 1 || cells.integer("moe_ffn_hidden_size") < 1)
    return skipped("tokens, moe_ffn_hidden_size and ep must be positive");
  OperatorGraph layer;
  try {
    layer = moe_layer_of(cells, (cells.integer("tokens").value_or(0) - 1) / ep + 1, *dtype,
                         {.ranks = ep, .gathers_tokens = true});
  } catch (const Error& error) {
    if (error.kind() != ErrorKind::kInput) throw;
    return {.kernels = {}, .skipped = error.what(), .faulty_file = error.problems().front().file};
  }
  const auto first = std::ranges::find(layer.operators, "mlp.permute", &Operator::name);
  const auto last = std::ranges::find(layer.operators, "mlp.unpermute", &Operator::name);
  STEPCAST_CHECK(first < last && last != layer.operators.end(), "an MoE layer permutes its tokens");
  TimedKernels timed;
  for (auto op = first; op <= last; ++op)
    for (const KernelCall& call : op->forward) timed.kernels.push_back(call.kernel);
  return timed;
}

}  // namespace stepcast
