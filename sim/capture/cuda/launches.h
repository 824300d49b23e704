// The kernels that PyTorch 2.10, cuBLAS and cuDNN launch for an operator on an NVIDIA GPU.
#pragma once

#include <string_view>
#include <utility>
#include <vector>

#include "sim/capture/operator_traffic.h"
#include "sim/capture/shaped_operators.h"
#include "sim/compute/cuda_kernel.h"

namespace stepcast {

/// The memory traffic, FLOPs and launch size of one CUDA kernel. The members have the same meanings
/// as in OperatorWork.
struct KernelWork {
  double bytes = 0, accesses = 0, blocks = 0, launches = 1, flops = 0;
  Dtype dtype = Dtype::kBf16;
  /// The category under which reports list the kernel's time, such as "copy". If empty, the
  /// category of the launching operator is used.
  std::string_view report_class = {};
};

/// Returns the memory traffic (bytes and element accesses) of reading or writing all of `tensor`
/// `times` times.
inline KernelWork passes_over(const RecordedTensor& tensor, double times) {
  return {.bytes = times * tensor.bytes, .accesses = times * tensor.elements()};
}

/// Collects the kernels of one operator.
class Launches {
 public:
  /// `first` is the operator's first kernel in device-independent form, from RecordedKernels::of().
  /// All memory traffic is multiplied by `share`, which rescales optimizer work if the prediction
  /// shards the optimizer state over a different number of ranks than the capture did. `launched`
  /// and `of_rank` must outlive this object.
  Launches(const RecordedOperator& launched, const RankRecord& of_rank, const Kernel& first,
           double share)
      : op(launched), rank(of_rank), portable(first), share_(share) {}

  const RecordedOperator& op;
  const RankRecord& rank;
  const Kernel portable;

  std::string_view name() const { return rank.text(op.name); }
  /// input() returns the operator's input tensor at `index`, and result() returns its first output
  /// tensor. Both throw Error(kInput) if that tensor does not exist.
  const RecordedTensor& input(std::size_t index = 0) const;
  const RecordedTensor& result() const;
  /// Returns the bytes that the operator reads and writes, according to its device-independent
  /// traffic model (TrafficRule). The constructor's factor `share` is not applied.
  double bytes() const { return real(bytes_of(portable).value()) / share_; }

  void add(CudaKernel kernel, const KernelWork& work);
  void add(const Kernel& kernel);
  /// Adds the copy kernel that makes `tensor` contiguous, unless it is contiguous already.
  void make_contiguous(const RecordedTensor& tensor);

  double count() const { return count_; }
  std::vector<Kernel> take() && { return std::move(kernels_); }

 private:
  double share_, count_ = 0;
  std::vector<Kernel> kernels_;
};

struct CudaRule {
  /// The operators that this rule applies to, as space-separated wildcard patterns. Names are
  /// matched without the prefix "aten." and a trailing "_" (bare_operator_name()).
  std::string_view names;
  void (*launch)(Launches&);
};

/// Returns the rule that adds the CUDA kernels of the operator `name`, such as "aten.add_". GEMMs,
/// attention and convolutions use launch_shaped() instead.
const CudaRule& cuda_rule_of(std::string_view name);

/// Returns the kind of elementwise kernel that PyTorch's TensorIterator would choose for the
/// operator. Ignores the first `skipped` inputs, which the operator does not read.
CudaKernel elementwise_kernel(const Launches& launches, std::size_t skipped = 0);

void launch_shaped(const ShapedOperator& shaped, Launches& launches);
void launch_convolution(const RecordedConvolution& convolution, Launches& launches);

}  // namespace stepcast
