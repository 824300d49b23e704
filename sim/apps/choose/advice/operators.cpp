#include "sim/apps/choose/advice/operators.h"

#include "sim/base/plain_text.h"

namespace stepcast::advice {

OperatorKind kind_of_operator(std::string_view name) {
  using enum OperatorKind;
  if (is_listed(name, "aten.mm aten.addmm aten.bmm aten.baddbmm")) return kGemm;
  if (is_listed(name, "aten.convolution aten._convolution aten.convolution_backward"))
    return kConvolution;
  if (name.starts_with("aten._scaled_dot_product_")) return kAttention;
  if (name.starts_with("inductor.")) return kCompiled;
  if (is_listed(name, "aten.empty* aten.new_empty*")) return kEmpty;
  const bool is_library_call =
      is_listed(name,
                "aten.*mm aten.*mm_ aten._scaled_mm* aten.*_attention_forward "
                "aten.*_attention_backward aten._foreach_* "
                "aten._amp_* aten._cudnn_* aten._thnn_* aten.mkldnn_* aten._fft_* aten._linalg_* "
                "aten._cdist_* "
                "aten._weight_norm_* aten._ctc_* aten.sort aten.topk aten.nonzero aten._unique* "
                "aten._embedding_bag*");
  return name.starts_with("aten.") && !is_library_call ? kFusable : kOpaque;
}

bool is_in_place(const RecordedOperator& op) {
  return !op.inputs.empty() && !op.outputs.empty() &&
         op.inputs[0].allocation == op.outputs[0].allocation;
}

bool is_fp32(const RecordedTensor& tensor) {
  // A record's fp64 tensors are read as kFp32 too, so check the element size.
  return tensor.is_floating && tensor.dtype == Dtype::kFp32 &&
         tensor.bytes <= 4 * tensor.elements();
}

bool is_half(const RecordedTensor& tensor) {
  return tensor.dtype == Dtype::kBf16 || tensor.dtype == Dtype::kFp16;
}

RecordedTensor with_dtype(RecordedTensor tensor, Dtype dtype) {
  tensor.bytes *= static_cast<double>(size_of(dtype)) / static_cast<double>(size_of(tensor.dtype));
  tensor.dtype = dtype;
  return tensor;
}

std::string block_of(const std::string& module, int depth) {
  std::string path;
  for (const std::string& name : split_at(module, ".")) {
    path += (path.empty() ? "" : ".") + name;
    if (name.find_first_not_of("0123456789") == std::string::npos && --depth == 0) return path;
  }
  return "";
}

}  // namespace stepcast::advice
