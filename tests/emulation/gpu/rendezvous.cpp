#include "tests/emulation/gpu/rendezvous.h"

#include <chrono>
#include <cstdlib>
#include <fstream>
#include <thread>

#include "tests/emulation/gpu/fault.h"
#include "tests/emulation/gpu/settings.h"

namespace stepcast::emulation {

namespace fs = std::filesystem;

std::string Rendezvous::create() {
  std::error_code error;
  std::string folder = (fs::temp_directory_path(error) / "emulated-nccl-XXXXXX").string();
  require(!error && ::mkdtemp(folder.data()) != nullptr,
          "NCCL: no temporary folder can be created");
  return folder;
}

void Rendezvous::put(const std::string& name, std::span<const std::byte> bytes) const {
  const fs::path unfinished = folder_ / (name + ".unfinished");
  std::ofstream(unfinished, std::ios::binary)
      .write(reinterpret_cast<const char*>(bytes.data()), std::ssize(bytes));
  std::error_code error;
  fs::rename(unfinished, folder_ / name, error);
  require(!error, "NCCL: the communicator's folder cannot be written");
}

bool Rendezvous::has(const std::string& name) const {
  std::error_code ignored;
  return fs::exists(folder_ / name, ignored);
}

std::vector<std::byte> Rendezvous::get(const std::string& name) const {
  std::vector<std::byte> bytes(fs::file_size(folder_ / name));
  std::ifstream(folder_ / name, std::ios::binary)
      .read(reinterpret_cast<char*>(bytes.data()), std::ssize(bytes));
  return bytes;
}

void Rendezvous::remove(const std::string& name) const {
  std::error_code ignored;
  fs::remove(folder_ / name, ignored);
}

void Rendezvous::remove_folder() const {
  std::error_code ignored;
  fs::remove_all(folder_, ignored);
}

void Rendezvous::wait_for(const std::string& name, const std::string& otherwise) const {
  const auto end = std::chrono::steady_clock::now() + std::chrono::milliseconds(patience_ms());
  while (!has(name)) {
    if (std::chrono::steady_clock::now() > end) throw Fault(FaultKind::kDeadlock, otherwise);
    std::this_thread::sleep_for(std::chrono::microseconds(500));
  }
}

}  // namespace stepcast::emulation
