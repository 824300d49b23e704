#include "sim/apps/interop/kineto/event_names.h"

#include <algorithm>
#include <string>

#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

/// Assigns `meaning` to every name that contains one of the space-separated substrings in `words`.
template <typename Meaning>
struct NameRule {
  Meaning meaning;
  std::string_view words;
};

bool has_any_of(std::string_view name, std::string_view words) {
  return std::ranges::any_of(split_at(words, " "), [&](const std::string& word) {
    return name.find(word) != std::string_view::npos;
  });
}

/// Returns `name` in lower case, without spaces, underscores and hyphens.
std::string joined_words(std::string_view name) {
  std::string text = lower_case(std::string(name));
  std::erase_if(text, [](char c) { return c == '_' || c == ' ' || c == '-'; });
  return text;
}

/// Returns the `meaning` of the first rule that matches `name`, or `otherwise` if none matches.
template <typename Meaning, std::size_t kCount>
Meaning meaning_of(std::string_view name, const NameRule<Meaning> (&rules)[kCount],
                   Meaning otherwise) {
  for (const NameRule<Meaning>& rule : rules)
    if (has_any_of(name, rule.words)) return rule.meaning;
  return otherwise;
}

constexpr NameRule<KernelClass> kKernelRules[] = {
    {KernelClass::kCommunication,
     "nccl rccl msccl nvshmem deep_ep deepep hybrid_ep dpsk::ep internode:: intranode:: "
     "userbuffers_ kuserbuffers cross_device_reduce"},
    {KernelClass::kAttention, "flash fmha attn sdpa attention"},
    {KernelClass::kOptimizer, "adam lamb_ multi_tensor _foreach_"},
    {KernelClass::kNorm,
     "layer_norm layernorm rms_norm rmsnorm batch_norm batchnorm group_norm groupnorm ::bn_ "
     "ln_fwd ln_bwd gammabeta"},
    {KernelClass::kConvolution, "implicit_gemm"},
    {KernelClass::kGemm, "gemm_dgrad gemm_wgrad wgrad_gemm"},
    {KernelClass::kConvolution,
     "convol conv1d conv2d conv3d conv_ miopen fprop dgrad wgrad winograd igemm_"},
    {KernelClass::kGemm,
     "gemm gemv cutlass nvjet xmma cijk cublas matmul splitk ::mm ::addmm ::bmm ::baddbmm "
     "::linear _scaled_mm _grouped_mm"},
};

constexpr NameRule<std::string_view> kCollectiveRules[] = {
    {"all_reduce", "allreduce"}, {"reduce_scatter", "reducescatter"}, {"all_gather", "allgather"},
    {"all_to_all", "alltoall"},  {"broadcast", "broadcast"},          {"sendrecv", "send recv"},
    {"reduce", "reduce"},
};

constexpr NameRule<int> kElementSizes[] = {
    {1, "float8 byte char bool int8"},
    {2, "half float16 short"},
    {8, "double long int64 float64"},
    {4, "float int"},
};

constexpr std::string_view kDataLoadingWords =
    "dataload loaddata loadbatch getbatch nextbatch waitforbatch batchgenerator fetchbatch "
    "datafetch fetchdata dataiter";

}  // namespace

EventRole role_of_event(std::string_view name) {
  if (name.starts_with("ProfilerStep#")) return EventRole::kStep;
  if (name.starts_with("Optimizer.step#")) return EventRole::kOptimizer;
  if (name.starts_with("autograd::engine::evaluate_function")) return EventRole::kAutograd;
  if (is_listed(name, "gloo:* mpi:*")) return EventRole::kCpuTransfer;
  if (is_listed(name, "nccl:* rccl:* c10d::* _c10d_functional::* record_param_comms"))
    return EventRole::kCollective;
  if (is_listed(name, "cu*Synchronize hip*Synchronize cudaFree hipFree"))
    return EventRole::kSynchronize;
  if (is_listed(name, "cu*StreamWaitEvent hipStreamWaitEvent")) return EventRole::kStreamWait;
  if (!name.starts_with("aten::") && has_any_of(joined_words(name), kDataLoadingWords))
    return EventRole::kDataLoading;
  return EventRole::kNone;
}

KernelClass class_of_kernel(std::string_view name) {
  // Ignore the kernel's parameter list, whose type names could match the wrong rule.
  const std::size_t arguments = name.ends_with(')') ? name.rfind('(') : std::string_view::npos;
  return meaning_of(lower_case(std::string(name.substr(0, arguments))), kKernelRules,
                    KernelClass::kOther);
}

KernelClass class_named(std::string_view report_class) {
  const auto* const found = std::ranges::find(kComputeClassNames, report_class);
  return found == std::end(kComputeClassNames)
             ? KernelClass::kOther
             : static_cast<KernelClass>(found - std::begin(kComputeClassNames));
}

std::string_view collective_in_name(std::string_view name) {
  return meaning_of(joined_words(name), kCollectiveRules, std::string_view());
}

int direction_in_name(std::string_view name) {
  const std::string words = joined_words(name);
  return static_cast<int>(has_any_of(words, "send")) - static_cast<int>(has_any_of(words, "recv"));
}

int element_bytes(std::string_view type) {
  return meaning_of(lower_case(std::string(type)), kElementSizes, 0);
}

}  // namespace stepcast
