// Restarts each Python interpreter that a captured command launches, with the recorder inserted
// before its script. This works regardless of the path by which a shell script starts Python.
#pragma once

namespace stepcast::preload {

/// Exits with an error if `library` is PyTorch's extension module and the recorder is not loaded in
/// this process during a capture. This can happen in a program that embeds Python. Without the
/// recorder, the process would start a real training run.
void stop_unrecorded_pytorch(const char* library);

}  // namespace stepcast::preload
