// Recognizes programs and scripts that cannot be imported, and names the command that works.
#pragma once

#include <string>
#include <string_view>

namespace stepcast {

inline constexpr std::string_view kCaptureAdvice =
    "For a PyTorch program with its own loop, run `stepcast capture --topology T --gpus N -- "
    "python train.py ...`";

/// Returns whether `script` has `code` outside its comments.
bool has_code(std::string_view script, std::string_view code);

/// Throws Error(kUnsupported) if `text` is a Python program or a notebook.
void refuse_python_program(const std::string& text, const std::string& file);

/// Throws Error(kUnsupported) if the script `text` starts a known program that is not imported.
void refuse_foreign_script(const std::string& text, const std::string& file);

/// Returns the advice to describe a run with predict. `more_flags` is empty or begins with a space.
std::string predict_advice(const std::string& more_flags = "");

}  // namespace stepcast
