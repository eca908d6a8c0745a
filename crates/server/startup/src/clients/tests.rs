use super::*;

#[test]
fn accepted_client_sockets_have_tcp_keepalive_enabled() {
    let listener = std::net::TcpListener::bind("127.97.5.1:0").unwrap();
    let _client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let (accepted, _) = listener.accept().unwrap();
    set_socket_options(&accepted).unwrap();
    assert!(socket2::SockRef::from(&accepted).keepalive().unwrap());
}
