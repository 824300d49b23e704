#include "sim/apps/interop/kineto/json_scanner.h"

#include "sim/base/error.h"

namespace stepcast {
namespace {

constexpr int kDeepestValue = 64;
constexpr std::size_t kLongestValue = std::size_t{16} << 20;

bool is_word_character(char c) {
  return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '.' ||
         c == '-' || c == '+';
}

}  // namespace

void JsonScanner::fail(const std::string& message) const {
  throw Error(ErrorKind::kInput, {{.file = file_, .message = message}});
}

std::string JsonScanner::place() const { return "byte " + std::to_string(before_ + at_ + 1); }

void JsonScanner::unexpected(const std::string& wanted) const {
  fail("is not JSON at " + place() + ": expected " + wanted +
       "; give a file of torch.profiler's export_chrome_trace()");
}

bool JsonScanner::refill() {
  before_ += piece_.size();
  at_ = 0;
  source_(piece_);
  return !piece_.empty();
}

char JsonScanner::peek() {
  do {
    for (; at_ < piece_.size(); ++at_)
      if (const char c = piece_[at_]; c != ' ' && c != '\n' && c != '\r' && c != '\t') return c;
  } while (refill());
  fail("ends in the middle of its JSON, at " + place() +
       "; if the run was killed while it wrote the trace, record it again");
}

void JsonScanner::expect(char wanted) {
  if (peek() != wanted) unexpected({'\'', wanted, '\''});
  ++at_;
}

bool JsonScanner::open(char bracket, char closing) {
  expect(bracket);
  if (peek() != closing) return true;
  ++at_;
  return false;
}

bool JsonScanner::next(char closing) {
  if (peek() == ',') {
    ++at_;
    if (peek() != closing) return true;
  }
  expect(closing);
  return false;
}

void JsonScanner::keep(std::string* out, std::size_t from) const {
  if (out == nullptr) return;
  out->append(piece_, from, at_ - from);
  if (out->size() > kLongestValue)
    fail("has a value of more than 16 MiB at " + place() + ", which no profiler writes");
}

void JsonScanner::string(std::string* out) {
  ++at_;
  bool escaped = false;
  while (true) {
    const std::size_t from = at_, size = piece_.size();
    const char* const text = piece_.data();
    std::size_t at = from;
    for (; at < size && (escaped || text[at] != '"'); ++at) escaped = !escaped && text[at] == '\\';
    at_ = at;
    keep(out, from);
    if (at < size) break;
    if (!refill()) peek();  // peek() throws at the end of the file
  }
  ++at_;
}

void JsonScanner::word(std::string* out) {
  if (!is_word_character(piece_[at_])) unexpected("a value");
  do {
    const std::size_t from = at_;
    while (at_ < piece_.size() && is_word_character(piece_[at_])) ++at_;
    keep(out, from);
  } while (at_ == piece_.size() && refill());
}

void JsonScanner::scan(std::string* out, int depth) {
  const auto put = [out](char c) {
    if (out != nullptr) out->push_back(c);
  };
  const char first = peek();
  if (first == '"') {
    put('"');
    string(out);
    return put('"');
  }
  if (first != '[' && first != '{') return word(out);
  if (depth == kDeepestValue)
    fail("is nested too deeply at " + place() + " to be a trace of torch.profiler");
  const char closing = first == '[' ? ']' : '}';
  put(first);
  for (bool more = open(first, closing); more;) {
    scan(out, depth + 1);
    if (first == '{') {
      expect(':');
      put(':');
      scan(out, depth + 1);
    }
    more = next(closing);
    if (more) put(',');
  }
  put(closing);
}

void JsonScanner::value(std::string& out) {
  out.clear();
  if (peek() == '"')
    string(&out);
  else
    scan(&out, 0);
}

}  // namespace stepcast
