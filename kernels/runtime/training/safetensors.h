// Reads and writes files of named tensors in the safetensors format. Python can load them with the
// safetensors package, and a reader in any other language takes about twenty lines. The layout is:
//
//   8 bytes   length of the header, little-endian
//   header    JSON: {"layer0.mlp.up.weight": {"dtype": "F32", "shape": [64, 16],
//                    "data_offsets": [0, 4096]}, ..., "__metadata__": {"steps": "20"}}
//   data      the tensors, row-major and little-endian, without gaps; offsets begin here
//
// [Hugging Face, safetensors, README.md, "Format"]
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "sim/base/file_pieces.h"

namespace stepcast {

struct StoredTensor {
  std::string name;
  std::vector<std::int64_t> shape;  ///< dimensions of the tensor, whose elements are fp32
  std::uint64_t begin = 0;          ///< byte offset of the tensor's data in the file

  std::int64_t elements() const;
};

using Metadata = std::map<std::string, std::string>;

/// Returns the start of a safetensors file (header length and JSON header) for `tensors`, whose
/// data must follow in the given order. Ignores StoredTensor::begin.
std::string safetensors_header(const std::vector<StoredTensor>& tensors, const Metadata& metadata);

/// A safetensors file of fp32 tensors, open for reading.
class Safetensors {
 public:
  /// Opens the file. Throws Error(kIo) if it cannot be read, Error(kInput) with the location if it
  /// is not a safetensors file, and Error(kUnsupported) for dtypes other than F32.
  explicit Safetensors(const std::string& path);

  const Metadata& metadata() const { return metadata_; }
  const std::map<std::string, StoredTensor>& tensors() const { return tensors_; }
  /// Fills `values` with consecutive elements of `tensor` from the file, starting at element
  /// `first`.
  void read(const StoredTensor& tensor, std::int64_t first, std::span<float> values) const;

 private:
  RegularFile file_;
  Metadata metadata_;
  std::map<std::string, StoredTensor> tensors_;
};

}  // namespace stepcast
