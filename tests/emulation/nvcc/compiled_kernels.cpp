// The part of the CUDA runtime that nvcc's objects call: the registration of their kernels, and
// launches, which run the embedded PTX in the interpreter.
#include "tests/emulation/nvcc/compiled_kernels.h"

#include <cuda_runtime_api.h>
#include <cxxabi.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string_view>

#include "tests/emulation/gpu/host_call.h"
#include "tests/emulation/gpu/kernel_launch.h"
#include "tests/emulation/gpu/machine.h"
#include "tests/emulation/gpu/settings.h"
#include "tests/emulation/ptx/grid.h"
#include "tests/emulation/ptx/parser.h"

namespace stepcast::emulation {
namespace {

/// The layouts of nvcc's container of device code [CUDA Toolkit, fatbinary_section.h].
struct FatBinaryHeader {
  std::uint32_t magic;
  std::uint16_t version, header_bytes;
  std::uint64_t bytes;
};
struct FatBinaryWrapper {
  std::int32_t magic, version;
  const FatBinaryHeader* header;
};

/// Returns the first PTX module of the container.
std::string_view ptx_of(const FatBinaryHeader& header) {
  const std::string_view contents(reinterpret_cast<const char*>(&header) + header.header_bytes,
                                  header.bytes);
  const std::size_t begin = contents.find("\n.address_size 64\n");
  if (begin == std::string_view::npos)
    throw Fault(FaultKind::kNotInterpreted,
                "an object has no uncompressed PTX; add a virtual architecture such as 90-virtual "
                "to CMAKE_CUDA_ARCHITECTURES");
  return contents.substr(begin, contents.find('\0', begin) - begin);
}

std::string demangled(const char* name) {
  const std::unique_ptr<char, void (*)(void*)> text(
      abi::__cxa_demangle(name, nullptr, nullptr, nullptr), std::free);
  return text ? text.get() : name;
}

struct CompiledKernel {
  const FatBinaryHeader* container = nullptr;
  const char* symbol = nullptr;
  std::optional<ptx::Kernel> code = {};  ///< decoded at first use
  std::string name = {};
  std::map<int, std::size_t> opted_in_shared_bytes = {};  ///< by device
  bool launched = false;
};

struct Registry {
  std::mutex mutex;
  std::map<const void*, CompiledKernel> kernels;  ///< by the address of the host function

  /// The caller holds the mutex.
  CompiledKernel& find(const void* function) {
    const auto found = kernels.find(function);
    require(found != kernels.end(), "the function is not a kernel");
    CompiledKernel& kernel = found->second;
    if (kernel.code) return kernel;
    kernel.name = demangled(kernel.symbol);
    kernel.code = ptx::parse_kernel(ptx_of(*kernel.container), kernel.symbol);
    return kernel;
  }
};

Registry& registry() {
  static Registry& the_registry = *new Registry;
  return the_registry;
}

template <typename Body>
cudaError_t with_kernel(const void* function, Body body) {
  return host_call(cudaErrorLaunchFailure, [&] {
    const std::lock_guard lock(registry().mutex);
    body(registry().find(function));
    return cudaSuccess;
  });
}

KernelAttributes attributes_of(const CompiledKernel& kernel) {
  KernelAttributes attributes{.name = kernel.name,
                              .static_shared_bytes = kernel.code->static_shared_bytes,
                              .launch_bound = kernel.code->launch_bound};
  const auto opted_in = kernel.opted_in_shared_bytes.find(Machine::current_device());
  if (opted_in != kernel.opted_in_shared_bytes.end())
    attributes.opted_in_shared_bytes = opted_in->second;
  return attributes;
}

void launch(CompiledKernel& kernel, const cudaLaunchConfig_t& config, void** arguments) {
  const ptx::Kernel& code = *kernel.code;
  std::vector<std::byte> parameters(code.parameter_bytes);
  for (std::size_t i = 0; i < code.parameters.size(); ++i)
    std::memcpy(&parameters[code.parameters[i].offset], arguments[i], code.parameters[i].bytes);
  const auto index_of = [](dim3 extents) { return Index{extents.x, extents.y, extents.z}; };
  const LaunchShape shape{index_of(config.gridDim), index_of(config.blockDim),
                          config.dynamicSmemBytes};
  launch_kernel(attributes_of(kernel), shape, config.stream,
                [&code, shape, parameters](WorkMemory& memory) {
                  ptx::run_grid(code, shape, parameters, memory);
                });
  kernel.launched = true;
}

}  // namespace

std::size_t compiled_kernel_count() { return registry().kernels.size(); }

std::vector<std::string> unlaunched_kernels() {
  const std::lock_guard lock(registry().mutex);
  std::vector<std::string> names;
  for (const auto& [function, kernel] : registry().kernels)
    if (!kernel.launched) names.push_back(demangled(kernel.symbol));
  std::sort(names.begin(), names.end());
  return names;
}

}  // namespace stepcast::emulation

using namespace stepcast::emulation;

// The names of the functions and their parameters are CUDA's.
// NOLINTBEGIN(readability-identifier-naming,bugprone-reserved-identifier)
extern "C" {

const FatBinaryHeader* __cudaRegisterFatBinary(const FatBinaryWrapper* wrapper) {
  return wrapper->header;
}
void __cudaRegisterFatBinaryEnd(const FatBinaryHeader* /*container*/) {}
void __cudaUnregisterFatBinary(const FatBinaryHeader* /*container*/) {}

void __cudaRegisterFunction(const FatBinaryHeader* container, const void* function,
                            const char* symbol, ...) {
  registry().kernels[function] = {container, symbol};
}

// nvcc generates stubs that call these for the <<<>>> syntax, which the kernels do not use.
void __cudaInitModule() { std::abort(); }
void __cudaGetKernel() { std::abort(); }
void __cudaLaunchKernel() { std::abort(); }
void __cudaPopCallConfiguration() { std::abort(); }
cudaError_t cudaLaunchKernel(const void*, dim3, dim3, void**, std::size_t, cudaStream_t) {
  std::abort();
}

cudaError_t cudaLaunchKernelExC(const cudaLaunchConfig_t* config, const void* func, void** args) {
  return with_kernel(func, [&](CompiledKernel& kernel) { launch(kernel, *config, args); });
}

cudaError_t cudaFuncGetAttributes(cudaFuncAttributes* attr, const void* func) {
  return with_kernel(func, [&](const CompiledKernel& kernel) {
    const KernelAttributes attributes = attributes_of(kernel);
    *attr = {};
    attr->sharedSizeBytes = attributes.static_shared_bytes;
    attr->maxThreadsPerBlock = static_cast<int>(attributes.launch_bound.value_or(kMaxThreads));
    attr->maxDynamicSharedSizeBytes = static_cast<int>(attributes.opted_in_shared_bytes.value_or(
        kDefaultSharedBytes - attributes.static_shared_bytes));
  });
}

cudaError_t cudaFuncSetAttribute(const void* func, cudaFuncAttribute attr, int value) {
  return with_kernel(func, [&](CompiledKernel& kernel) {
    if (attr != cudaFuncAttributeMaxDynamicSharedMemorySize)
      throw Fault(FaultKind::kNotInterpreted, "an unknown attribute of a kernel is set");
    if (static_cast<std::int64_t>(kernel.code->static_shared_bytes) + value >
        shared_memory_per_block())
      throw Fault(FaultKind::kInvalidLaunch,
                  "static plus dynamic shared memory exceed the limit of the device")
          .in(kernel.name);
    kernel.opted_in_shared_bytes[Machine::current_device()] = static_cast<std::size_t>(value);
  });
}

}  // extern "C"
// NOLINTEND(readability-identifier-naming,bugprone-reserved-identifier)
