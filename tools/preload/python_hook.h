// Restarts each Python of a captured command with the recorder in front of its program, however a
// shell script finds that Python.
#pragma once

namespace stepcast::preload {

/// Ends the process if `library` is PyTorch's and the process should have the recorder but does
/// not, like a program that embeds Python. It would really train.
void stop_unrecorded_pytorch(const char* library);

}  // namespace stepcast::preload
