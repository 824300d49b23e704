// Stands in for the CUDA runtime and driver while `stepcast capture` runs a CUDA build of PyTorch.
// Fake tensors launch nothing, but device guards, autograd and DDP still ask about devices, streams
// and events. The library is loaded first, under the driver's name, so a real GPU is never touched.
// It needs no CUDA header, and one binary serves all releases.

// NOLINTBEGIN(readability-identifier-naming): the names are CUDA's.
extern "C" {

int cudaGetDeviceCount(int* count) { return *count = 1, 0; }
int cudaGetDevice(int* device) { return *device = 0, 0; }
int cudaSetDevice(int) { return 0; }
int cudaGetLastError() { return 0; }
int cudaDeviceGetStreamPriorityRange(int* lowest, int* highest) {
  *lowest = 0;
  *highest = -1;
  return 0;
}
int cudaStreamIsCapturing(void*, int* status) { return *status = 0, 0; }
int cudaStreamWaitEvent(void*, void*, unsigned) { return 0; }

/// Returns a dummy event handle, which only has to be non-null.
int cudaEventCreateWithFlags(void** event, unsigned) {
  return *event = static_cast<void*>(event), 0;
}
int cudaEventRecord(void*, void*) { return 0; }
int cudaEventRecordWithFlags(void*, void*, unsigned) { return 0; }
int cudaEventQuery(void*) { return 0; }
int cudaEventSynchronize(void*) { return 0; }
int cudaEventElapsedTime(float* milliseconds, void*, void*) { return *milliseconds = 1, 0; }
int cudaEventDestroy(void*) { return 0; }

/// Returns CUDA_ERROR_NO_DEVICE (100), so that libraries other than PyTorch that load this driver
/// find no GPU.
int cuInit(unsigned) { return 100; }

int cuDevicePrimaryCtxGetState(int, unsigned* flags, int* is_active) {
  *flags = 0;
  *is_active = 0;
  return 0;
}
}
// NOLINTEND(readability-identifier-naming)
