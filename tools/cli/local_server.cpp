#include "tools/cli/local_server.h"

#include <array>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/beast/core.hpp>
#include <boost/beast/http.hpp>
#include <chrono>
#include <memory>
#include <random>
#include <utility>

#include "sim/base/error.h"

namespace stepcast::cli {
namespace {

namespace asio = boost::asio;
namespace beast = boost::beast;
namespace http = beast::http;
using Tcp = asio::ip::tcp;
using Request = http::request<http::string_body>;
using Response = http::response<http::string_body>;

/// 128 bits from the system's source.
std::string random_text() {
  std::random_device source;
  std::string text;
  for (int i = 0; i < 4; ++i)
    for (std::uint32_t bits = source(), digit = 0; digit < 8; ++digit, bits >>= 4)
      text += "0123456789abcdef"[bits & 15];
  return text;
}

/// Takes as long for a wrong key whatever is wrong with it.
bool same_key(beast::string_view given, const std::string& key) {
  if (given.size() != key.size()) return false;
  unsigned differs = 0;
  for (std::size_t i = 0; i < key.size(); ++i)
    differs |= static_cast<unsigned char>(given[i]) ^ static_cast<unsigned char>(key[i]);
  return differs == 0;
}

class Server {
 public:
  Server(std::uint16_t port, const LocalPages& pages, const LocalServerLimits& limits)
      : pages_(pages), limits_(limits), key_(random_text()), acceptor_(io_) {
    const Tcp::endpoint here(asio::ip::address_v4::loopback(), port);
    try {
      acceptor_.open(here.protocol());
      acceptor_.set_option(asio::socket_base::reuse_address(true));
      acceptor_.bind(here);
      acceptor_.listen();
    } catch (const boost::system::system_error& error) {
      throw Error(ErrorKind::kIo, "can't listen on port " + std::to_string(port) +
                                      " of this machine: " + error.code().message() +
                                      "; omit --port to use any free port");
    }
    port_ = std::to_string(acceptor_.local_endpoint().port());
  }

  std::string address() const { return "http://127.0.0.1:" + port_ + "/#key=" + key_; }

  void run() {
    asio::signal_set ends(io_, SIGINT, SIGTERM);
    ends.async_wait([this](const auto&, int) { io_.stop(); });
    accept();
    io_.run();
  }

 private:
  /// One request and its answer; then the connection is closed.
  struct Visit {
    explicit Visit(Tcp::socket socket, const LocalServerLimits& limits, int& open)
        : stream(std::move(socket)), buffer(limits.header_bytes + limits.body_bytes), count(open) {
      ++count;
      parser.header_limit(limits.header_bytes);
      parser.body_limit(limits.body_bytes);
      stream.expires_after(std::chrono::seconds(limits.seconds_to_read));
    }
    Visit(const Visit&) = delete;
    Visit& operator=(const Visit&) = delete;
    ~Visit() { --count; }

    beast::tcp_stream stream;
    beast::flat_buffer buffer;
    http::request_parser<http::string_body> parser;
    Response response;
    int& count;
  };

  void accept() {
    acceptor_.async_accept([this](const beast::error_code& error, Tcp::socket socket) {
      if (!error && open_ < limits_.connections)
        read(std::make_shared<Visit>(std::move(socket), limits_, open_));
      accept();
    });
  }

  void read(const std::shared_ptr<Visit>& visit) {
    http::async_read(visit->stream, visit->buffer, visit->parser,
                     [this, visit](const beast::error_code& error, std::size_t) {
                       if (error == http::error::body_limit || error == http::error::header_limit)
                         visit->response = said(http::status::payload_too_large, "too long");
                       else if (error)
                         return;
                       else
                         visit->response = answer(visit->parser.get());
                       write(visit);
                     });
  }

  void write(const std::shared_ptr<Visit>& visit) {
    visit->stream.expires_after(std::chrono::seconds(limits_.seconds_to_read));
    http::async_write(visit->stream, visit->response,
                      [visit](const beast::error_code&, std::size_t) {
                        beast::error_code ignored;
                        visit->stream.socket().shutdown(Tcp::socket::shutdown_send, ignored);
                      });
  }

  static Response said(http::status status, std::string text,
                       const char* type = "text/plain; charset=utf-8") {
    Response response(status, 11);
    response.set(http::field::content_type, type);
    response.set(http::field::cache_control, "no-store");
    response.set("X-Content-Type-Options", "nosniff");
    response.set("Referrer-Policy", "no-referrer");
    response.set("Cross-Origin-Resource-Policy", "same-origin");
    response.keep_alive(false);
    response.body() = std::move(text);
    response.prepare_payload();
    return response;
  }

  /// Pages of others reach this server by names of their own, which a browser says here.
  bool is_for_us(const Request& request) const {
    const beast::string_view host = request[http::field::host];
    return host == "127.0.0.1:" + port_ || host == "localhost:" + port_;
  }

  /// Only a page of ours may ask, and only with the key.
  bool may_ask(const Request& request) const {
    const std::string origin = "http://" + std::string(request[http::field::host]);
    return request[http::field::origin] == origin &&
           request[http::field::content_type] == "application/json" &&
           same_key(request["X-Stepcast-Key"], key_);
  }

  Response answer(const Request& request) const {
    if (!is_for_us(request)) return said(http::status::forbidden, "this server has another name");
    if (request.target() == "/" && request.method() == http::verb::get) {
      const std::string nonce = random_text();
      Response page = said(http::status::ok, pages_.page(nonce), "text/html; charset=utf-8");
      page.set("Content-Security-Policy",
               "default-src 'none'; style-src 'unsafe-inline'; connect-src 'self'; base-uri "
               "'none'; form-action 'none'; frame-ancestors 'none'; script-src 'nonce-" +
                   nonce + "'");
      return page;
    }
    if (request.target() != "/ask") return said(http::status::not_found, "there is no such page");
    if (request.method() != http::verb::post)
      return said(http::status::method_not_allowed, "questions are posted");
    if (!may_ask(request))
      return said(http::status::forbidden,
                  "questions need the key of the address that stepcast printed");
    return said(http::status::ok, pages_.answer(request.body()), "application/json");
  }

  const LocalPages& pages_;
  const LocalServerLimits limits_;
  const std::string key_;
  asio::io_context io_{1};
  Tcp::acceptor acceptor_;
  std::string port_;
  int open_ = 0;
};

}  // namespace

void serve_locally(std::uint16_t port, const LocalPages& pages,
                   const std::function<void(const std::string& address)>& started,
                   const LocalServerLimits& limits) {
  Server server(port, pages, limits);
  started(server.address());
  server.run();
}

}  // namespace stepcast::cli
