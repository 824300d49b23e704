#include "kernels/cuda/ops/primitives/launch.h"
#include "tests/ptx/planted_kernels.h"

namespace stepcast::planted {
namespace {

using cuda::dynamic_shared;
using cuda::kAllLanes;
using cuda::launch;

__global__ void numbers_kernel(int* to, int distance) {
  to[blockIdx.x * distance + threadIdx.x] = static_cast<int>(threadIdx.x);
}

__global__ void count_kernel(unsigned* count, bool atomically) {
  if (atomically)
    atomicAdd(count, 1U);
  else
    ++*count;
}

__global__ void reverse_kernel(int* to, bool with_barrier) {
  __shared__ int numbers[64];
  numbers[threadIdx.x] = static_cast<int>(threadIdx.x);
  if (with_barrier) __syncthreads();
  to[threadIdx.x] = numbers[63 - threadIdx.x];
}

__global__ void read_shared_kernel(int* to, int index) {
  *to = reinterpret_cast<int*>(dynamic_shared())[index];
}

__global__ void shuffle_kernel(int* to, unsigned lanes) {
  if (threadIdx.x < lanes)
    to[threadIdx.x] = __shfl_xor_sync(kAllLanes, static_cast<int>(threadIdx.x), 16);
  __syncthreads();
}

__global__ void async_copy_kernel(const int* from, int* to, bool waits) {
  __shared__ alignas(16) int staged[4];
  const auto address = static_cast<unsigned>(__cvta_generic_to_shared(staged));
  asm volatile("cp.async.cg.shared.global [%0], [%1], 16;" ::"r"(address), "l"(from) : "memory");
  asm volatile("cp.async.commit_group;" ::: "memory");
  if (waits) asm volatile("cp.async.wait_group 0;" ::: "memory");
  *to = staged[0];
}

__global__ void static_shared_kernel(int* to) {
  __shared__ int numbers[32];
  numbers[threadIdx.x] = static_cast<int>(threadIdx.x);
  __syncthreads();
  to[threadIdx.x] = numbers[31 - threadIdx.x];
}

__global__ void __launch_bounds__(64) bounded_kernel() {}
__global__ void unbounded_kernel() {}
__global__ void sleep_kernel() { __nanosleep(1); }

}  // namespace

void write_numbers(void* to, std::size_t offset, StreamHandle stream) {
  launch(numbers_kernel, 1, 32, 0, stream, reinterpret_cast<int*>(static_cast<char*>(to) + offset),
         0);
}

void write_from_two_blocks(int* to, int distance) {
  launch(numbers_kernel, 2, 32, 0, nullptr, to, distance);
}

void count_threads(unsigned* count, bool atomically) {
  launch(count_kernel, 2, 32, 0, nullptr, count, atomically);
}

void reverse_in_shared_memory(int* to, bool with_barrier) {
  launch(reverse_kernel, 1, 64, 0, nullptr, to, with_barrier);
}

void read_shared_memory(int* to, int index) {
  launch(read_shared_kernel, 1, 1, 64 * sizeof(int), nullptr, to, index);
}

void shuffle_in_a_branch(int* to, bool all_lanes) {
  launch(shuffle_kernel, 1, 32, 0, nullptr, to, all_lanes ? 32 : 16);
}

void copy_asynchronously(const int* from, int* to, bool waits) {
  launch(async_copy_kernel, 1, 1, 0, nullptr, from, to, waits);
}

void use_shared_memory(int* to, std::size_t dynamic_bytes) {
  cudaLaunchConfig_t config{};
  config.gridDim = 1;
  config.blockDim = 32;
  config.dynamicSmemBytes = dynamic_bytes;
  check_cuda(cudaLaunchKernelEx(&config, static_shared_kernel, to));
}

void launch_threads(unsigned threads, bool bounded) {
  launch(bounded ? bounded_kernel : unbounded_kernel, 1, threads, 0, nullptr);
}

void sleep_briefly() { launch(sleep_kernel, 1, 1, 0, nullptr); }

}  // namespace stepcast::planted
