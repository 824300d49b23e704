// The place where the members of a communicator meet: a temporary folder in which they leave files
// for each other. It serves ranks that are threads as well as ranks that are processes.
#pragma once

#include <cstddef>
#include <filesystem>
#include <span>
#include <string>
#include <vector>

namespace stepcast::emulation {

class Rendezvous {
 public:
  /// Creates a new folder and returns its path. Throws Fault(kInvalidCall) if that fails.
  static std::string create();
  explicit Rendezvous(std::filesystem::path folder) : folder_(std::move(folder)) {}

  /// A file appears atomically: whoever sees it sees all of it.
  void put(const std::string& name, std::span<const std::byte> bytes = {}) const;
  bool has(const std::string& name) const;
  std::vector<std::byte> get(const std::string& name) const;
  void remove(const std::string& name) const;
  void remove_folder() const;

  /// Blocks the host until the file exists. Throws Fault(kDeadlock) with the message `otherwise` if
  /// it does not appear in time.
  void wait_for(const std::string& name, const std::string& otherwise) const;

 private:
  std::filesystem::path folder_;
};

}  // namespace stepcast::emulation
