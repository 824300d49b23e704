// Kernels with a fault that a flag plants. Each is launched on the null stream unless it takes one.
#pragma once

#include <cstddef>

#include "kernels/cuda/wrappers/stream.h"

namespace stepcast::planted {

/// Writes each thread's number to to[0 .. 32), at the byte offset `offset`.
void write_numbers(void* to, std::size_t offset, StreamHandle stream = nullptr);
/// Two blocks each write 32 numbers, `distance` elements apart.
void write_from_two_blocks(int* to, int distance);
/// Two blocks increment *count once in each of 32 threads.
void count_threads(unsigned* count, bool atomically);
/// Writes 63 down to 0 to to[0 .. 64), through shared memory.
void reverse_in_shared_memory(int* to, bool with_barrier);
/// Reads element `index` of 64 ints of dynamic shared memory.
void read_shared_memory(int* to, int index);
/// Half a warp calls a shuffle of all lanes. The other half calls it too, or waits at a barrier.
void shuffle_in_a_branch(int* to, bool all_lanes);
/// Copies 16 bytes through shared memory with cp.async.
void copy_asynchronously(const int* from, int* to, bool waits);
/// Launches a kernel that has 128 bytes of static shared memory, as <<<>>> would: without opting
/// in.
void use_shared_memory(int* to, std::size_t dynamic_bytes);
/// Launches a kernel that has __launch_bounds__(64), or none.
void launch_threads(unsigned threads, bool bounded);
/// Has an instruction that the interpreter does not know.
void sleep_briefly();

}  // namespace stepcast::planted
