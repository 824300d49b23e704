// Measures the peak FLOP/s of a CPU core. The peak cannot be looked up, because the processor name
// of a cloud machine identifies neither its clock frequency nor its vector units.
#pragma once

namespace stepcast::cpu {

/// Returns the fp32 peak FLOP/s of the calling thread's CPU core, measured with chains of fused
/// multiply-adds at the fastest vector width. Takes about 20 ms. The result is the best of many
/// short measurements, since other processes on the core slow some of them down.
double measured_peak_flops();

/// Returns the speedup of 16-bit GEMMs over fp32 on this CPU: 2 with AVX-512 BF16, 16 with AMX,
/// otherwise 1 [Intel 64 and IA-32 optimization manual, operations per cycle].
double half_precision_factor();

}  // namespace stepcast::cpu
