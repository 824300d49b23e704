// Restarts each Python interpreter that a captured command launches, with the recorder inserted
// before its script. This works regardless of the path by which a shell script starts Python.
#pragma once

namespace stepcast::preload {

/// Exits with an error if `library` is PyTorch's extension module and this process of a captured
/// command runs without the recorder, as a program that embeds Python does. Such a process would
/// otherwise start a real training run.
void stop_unrecorded_pytorch(const char* library);

}  // namespace stepcast::preload
