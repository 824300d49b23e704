#include "sim/apps/interop/kineto/event_names.h"

#include <algorithm>
#include <cctype>
#include <string>
#include <vector>

#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

/// Assigns `meaning` to every name that has one of the terms in `words`; see has_any_of().
template <typename Meaning>
struct NameRule {
  Meaning meaning;
  std::string_view words;
};

using EventWords = std::vector<std::string>;

/// Splits a name into lowercase words: "te::RMSNorm2d_fwd" has te, rms, norm, 2, d and fwd.
EventWords words_of_event(std::string_view name) {
  const auto at = [&](std::size_t i) {
    return static_cast<unsigned char>(i < name.size() ? name[i] : ' ');
  };
  EventWords words;
  for (std::size_t i = 0; i < name.size(); ++i) {
    const unsigned char letter = at(i), before = i == 0 ? ' ' : at(i - 1);
    if (!std::isalnum(letter)) continue;
    const bool continues = std::isdigit(letter) ? std::isdigit(before) != 0
                           : std::islower(letter)
                               ? std::isalpha(before) != 0
                               : std::isupper(before) && !std::islower(at(i + 1));
    if (!continues) words.emplace_back();
    words.back() += static_cast<char>(std::tolower(letter));
  }
  return words;
}

/// Returns whether the words from index `at` on begin with `term`.
bool spells_term(const EventWords& words, std::size_t at, std::string_view term) {
  for (; at < words.size(); ++at) {
    if (matches_entry(words[at], term)) return true;
    if (!term.starts_with(words[at])) break;
    term.remove_prefix(words[at].size());
  }
  return false;
}

/// Returns whether consecutive whole words spell one of the space-separated `terms`, so that
/// "layernorm" is in "LayerNorm" and "layer_norm". A `*` matches the rest of a word.
bool has_any_of(const EventWords& words, std::string_view terms) {
  for (const std::string& term : split_at(terms, " "))
    for (std::size_t at = 0; at < words.size(); ++at)
      if (spells_term(words, at, term)) return true;
  return false;
}

/// Returns the `meaning` of the first rule that matches `name`, or `otherwise` if none matches.
template <typename Meaning, std::size_t kCount>
Meaning meaning_of(std::string_view name, const NameRule<Meaning> (&rules)[kCount],
                   Meaning otherwise) {
  const EventWords words = words_of_event(name);
  for (const NameRule<Meaning>& rule : rules)
    if (has_any_of(words, rule.words)) return rule.meaning;
  return otherwise;
}

constexpr NameRule<KernelClass> kKernelRules[] = {
    {KernelClass::kCommunication,
     "nccl* rccl* msccl* nvshmem* deepep hybridep dpskep internode intranode *userbuffers "
     "crossdevicereduce"},
    {KernelClass::kOptimizer, "*adam *adamw adamax lamb koptimizer fusedsgd"},
    {KernelClass::kNorm,
     "layernorm rmsnorm batchnorm* groupnorm cudnnbn bnfw bnbw lnfwd lnbwd gammabeta"},
    // Inductor names a pointwise or reduction kernel also after the operators that it feeds.
    {KernelClass::kOther, "tritonpoi tritonred tritonper"},
    // AOTriton, which runs SDPA on AMD GPUs, has backward kernels such as bwd_kernel_dk_dv.
    {KernelClass::kAttention,
     "flash* fmha* *attn sdpa *attention bwdkerneldkdv bwdkerneldq bwdkernelfuse bwdpreprocess"},
    {KernelClass::kConvolution, "implicitgemm"},
    {KernelClass::kGemm, "gemmdgrad gemmwgrad wgradgemm"},
    {KernelClass::kConvolution,
     "convol* *conv miopen fprop dgrad wgrad winograd igemm scudnn hcudnn s884cudnn h884cudnn "
     "s1688cudnn s16816cudnn"},
    {KernelClass::kGemm,
     "*gemm gemmk gemmt *gemv gemvx gemvn gemvt cutlass nvjet xmma cijk cublas* matmul splitk "
     "splitkreduce atenmm atenaddmm atenbmm atenbaddbmm atenlinear scaledmm groupedmm"},
    // A kernel over a list of tensors belongs to the optimizer, unless it only moves them.
    {KernelClass::kOther, "copy cast transpose quantize swizzle"},
    {KernelClass::kOptimizer, "multitensor atenforeach fusedforeach ampforeach"},
};

constexpr NameRule<std::string_view> kCollectiveRules[] = {
    {"all_reduce", "allreduce"}, {"reduce_scatter", "reducescatter*"}, {"all_gather", "allgather*"},
    {"all_to_all", "alltoall*"}, {"broadcast", "broadcast"},           {"sendrecv", "*send *recv"},
    {"reduce", "reduce"},
};

constexpr NameRule<int> kElementSizes[] = {
    {1, "float8 byte char bool int8 uint8"},
    {2, "half float16 bfloat16 short int16 uint16"},
    {8, "double long int64 uint64 float64"},
    {4, "float int uint"},
};

/// Returns whether an annotation or a Python call, "FILE(LINE): FUNCTION", is named after loading.
bool names_data_loading(std::string_view name) {
  // The file's name counts only for an iterator, whose methods all have the same names.
  if (const std::size_t function = name.rfind("): "); function != std::string_view::npos)
    name.remove_prefix(is_listed(name, "*__next__ *__iter__") ? name.rfind('/') + 1 : function);
  // What follows a bracket, as in "load_batch(train)", is no part of the verb's object.
  std::string text;
  for (const char letter : name) {
    if (std::string_view("([<").find(letter) != std::string_view::npos) text += " 0";
    text += letter;
  }
  EventWords words = words_of_event(text);
  if (has_any_of(words, "dataload* dataiter* datafetch* batchgenerator")) return true;
  // The batch must be the verb's whole object, as in get_batch_from_queue but not get_batch_size.
  for (std::string& word : words)
    if (is_listed(word, "from to on samples") || word.front() <= '9') word = ".";
  words.emplace_back(".");
  return has_any_of(
      words, "loaddata. fetchdata. loadbatch. getbatch. nextbatch. fetchbatch. waitforbatch.");
}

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
  if (!name.starts_with("aten::") && names_data_loading(name)) return EventRole::kDataLoading;
  return EventRole::kNone;
}

KernelClass class_of_kernel(std::string_view name) {
  // Inductor names a template after all operators that are fused into it, in alphabetical order.
  if (name.starts_with("triton_tem_") && has_any_of(words_of_event(name), "mm addmm bmm baddbmm"))
    return KernelClass::kGemm;
  // Ignore the kernel's parameter list, whose type names could match the wrong rule.
  const std::size_t arguments = name.ends_with(')') ? name.rfind('(') : std::string_view::npos;
  std::string text(name.substr(0, arguments));
  // FBGEMM is also the library of TorchRec's embedding, permutation and quantization kernels.
  constexpr std::string_view kLibrary = "fbgemm";
  for (std::size_t at = 0; (at = text.find(kLibrary, at)) != std::string::npos;)
    text.replace(at, kLibrary.size(), " ");
  return meaning_of(text, kKernelRules, KernelClass::kOther);
}

KernelClass class_named(std::string_view report_class) {
  const auto* const found = std::ranges::find(kComputeClassNames, report_class);
  return found == std::end(kComputeClassNames)
             ? KernelClass::kOther
             : static_cast<KernelClass>(found - std::begin(kComputeClassNames));
}

std::string_view collective_in_name(std::string_view name) {
  return meaning_of(name, kCollectiveRules, std::string_view());
}

int direction_in_name(std::string_view name) {
  const EventWords words = words_of_event(name);
  return static_cast<int>(has_any_of(words, "*send sendrecv")) -
         static_cast<int>(has_any_of(words, "*recv"));
}

int element_bytes(std::string_view type) { return meaning_of(type, kElementSizes, 0); }

}  // namespace stepcast
