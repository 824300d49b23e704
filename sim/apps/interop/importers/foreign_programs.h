// Detects programs and scripts that cannot be imported, and reports an error that suggests which
// stepcast command to use instead.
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

/// Throws Error(kUnsupported) if the shell script `text` launches a program that stepcast
/// recognizes but cannot import, such as OpenRLHF.
void refuse_foreign_script(const std::string& text, const std::string& file);

/// Returns a hint that tells the user to describe the run with `stepcast predict`. `more_flags` is
/// appended to the suggested command, and must be empty or begin with a space.
std::string predict_advice(const std::string& more_flags = "");

}  // namespace stepcast
