"""The treatment of each keyword in a user's haproxy.cfg. A pattern must match all words of a line.

HAProxy gets only the lines that are listed as modelled, neutral or real. None of them can name an address, a file or a
program. A list of dangerous keywords would be out of date with HAProxy's next release.
"""

# ruff: noqa: SIM905  (a list would take one line for each keyword)
from __future__ import annotations

import re

TIME = r"([0-9]{1,10})(us|ms|s|m|h|d)?"
SECTIONS = frozenset(
    """global defaults frontend backend listen resolvers peers userlist mailers program http-errors ring cache fcgi-app
    log-forward log-profile crt-store traces acme""".split()
)
OF_PROXIES = frozenset(
    """acl backlog balance bind bind-process capture clitcpka-cnt clitcpka-idle clitcpka-intvl compression cookie crt
    declare default-server default_backend description disabled dispatch dynamic-cookie-key email-alert enabled
    error-log-format errorfile errorfiles errorloc errorloc302 errorloc303 external-check filter force-persist fullconn
    grace guid hash-balance-factor hash-preserve-affinity hash-type http-after-response http-check http-error
    http-request http-response http-reuse http-send-name-header id ignore-persist load-server-state-from-file log
    log-format log-format-sd log-steps log-tag max-keep-alive-queue max-session-srv-conns maxconn mode monitor
    monitor-net monitor-uri no option persist rate-limit redirect retries retry-on server server-state-file-name
    server-template source srvtcpka-cnt srvtcpka-idle srvtcpka-intvl stats stick stick-table tcp-check tcp-request
    tcp-response timeout transparent unique-id-format unique-id-header use-server use_backend""".split()
)
ALSO_GLOBAL = frozenset(["description", "grace", "log", "log-tag", "maxconn", "no", "stats"])
_OF_GLOBAL = """cluster-secret cpu-map external-check insecure-fork-wanted localpeer lua-load lua-prepend-path nbproc
    nbthread node presetenv resetenv server-state-base server-state-file set-var setenv ssl-default-server-ciphers
    ssl-default-server-ciphersuites ssl-default-server-options ssl-dh-param-file ssl-server-verify ulimit-n unsetenv"""
_SECOND_WORDS = {
    "option": "httpchk external-check prefer-last-server socket-stats transparent",
    "http-check": "comment connect expect send",
    "tcp-check": "comment connect expect send send-binary send-lf",
    "tcp-request": "connection content session",
    "external-check": "command path",
}
NAMES = frozenset(
    {*SECTIONS, *OF_PROXIES, *_OF_GLOBAL.split()}
    | {f"{first} {second}" for first, seconds in _SECOND_WORDS.items() for second in seconds.split()}
)
"""All that a note may quote from a line that is left out."""
RENAMED = {
    "contimeout": ["timeout", "connect"],
    "clitimeout": ["timeout", "client"],
    "srvtimeout": ["timeout", "server"],
    "redispatch": ["option", "redispatch"],
}
"""The spellings of HAProxy 1, which newer versions reject."""

REPLACED = re.compile(
    r"(bind|default_backend|source|chroot|pidfile|user|group|uid|gid|daemon|master-worker|stats|description|enabled"
    r"|ca-base|crt-base|ssl-default-bind-\S+|tune\.ssl\.default-dh-param|(no )?log|log-\S+|error\S+"
    r"|(no )?option (\S*log\S*|forwardfor|http-\S+|httpclose))( .*)?"
)
"""Addresses, paths, accounts, logs, and what only acts in ``mode http``."""
EXPRESSION = re.compile(r"check.*(%|status-code)|httpchk.*%", re.DOTALL)
"""A check with an expression is left out, because a converter such as ``map`` reads a file."""
MODELLED = re.compile(
    r"mode \w+|retries \S+|timeout (connect|check|client|server|tunnel) \S+"
    r"|balance( (roundrobin|static-rr|leastconn|source|first))?|(no )?option (redispatch( \S+)?|allbackups)"
    r"|option (httpchk( \S+){0,3}|tcp-check|ssl-hello-chk)|(http|tcp)-check connect( default| ssl| linger)*"
    r"|http-check send( (meth|uri|ver|hdr \S+) \S+)+"
    r"|http-check expect (status [0-9]{3}(-[0-9]{3})?(,[0-9]{3}(-[0-9]{3})?)*|string \S+)"
)
NEUTRAL = re.compile(
    r"timeout (http-request|http-keep-alive|queue|tarpit) \S+|(no )?option (splice-(auto|request|response)|contstats)"
    rf"|tcp-request inspect-delay {TIME}|tcp-request content accept if \{{ req[._]ssl_hello_type 1 \}}"
)
"""They change no outage by themselves."""
REAL = re.compile(
    r"(maxconn|fullconn|backlog|maxconnrate|maxsessrate|spread-checks|rate-limit sessions|hash-balance-factor) [0-9]+"
    rf"|(max-spread-checks|hard-stop-after|timeout (client|server)-fin|(cli|srv)tcpka-(cnt|idle|intvl)) {TIME}"
    r"|tune\.(bufsize|maxaccept|maxrewrite|(rcv|snd)buf\.(client|server)) [0-9]+|balance random(\([0-9]+\))?"
    r"|(no )?option ((cli|srv)?tcpka|abortonclose|independent-streams|nolinger|persist|tcp-smart-(accept|connect))"
    r"|hash-type [-a-z0-9 ]+|retry-on (none|conn-failure)|stick on src|stick-table( (type|size|expire) \w+| nopurge)+"
    r"|(http|tcp)-check expect (! )?r?(status|string) .+|tcp-check send .+"
    r"|http-check (disable-on-404|send-state)",
    re.DOTALL,
)
"""Only the real HAProxy applies them."""
UNCHECKED = re.compile(r"mode|hash-type|stick-table|(no )?option redispatch")
"""The applied lines, besides checks, whose patterns accept any word. HAProxy rejects a wrong one."""
UNCHECKED_WORD = re.compile(
    r"[-+]?[0-9]{1,10}[a-zKMG]{0,2}|option|redispatch|tcp|http|health|log|map-based|consistent|sdbm|djb2|wt6|crc32|none"
    r"|avalanche|type|size|expire|ip|ipv4|ipv6|integer|string|binary"
)
"""The words that are stored of those lines."""

SERVER_MODELLED = {
    **dict.fromkeys(["check", "no-check", "backup", "no-backup", "check-ssl", "no-check-ssl"], ""),
    **dict.fromkeys(["inter", "fastinter", "downinter"], TIME),
    **dict.fromkeys(["rise", "fall", "weight"], "[0-9]+"),
    "on-marked-down": "shutdown-sessions",
    "on-marked-up": "shutdown-backup-sessions",
}
"""The options of a server, each with the pattern of its value. An empty pattern: it has no value."""
SERVER_REAL = {
    **dict.fromkeys(["maxconn", "minconn", "maxqueue", "error-limit"], "[0-9]+"),
    **dict.fromkeys(["slowstart", "tcp-ut"], TIME),
    "observe": "layer4",
    "on-error": "fastinter|fail-check|sudden-death|mark-down",
}
SERVER_REPLACED = {
    **dict.fromkeys(["verify", "verifyhost", "ca-file", "crt", "sni", "check-sni", "source", "id", "cookie"], ".+"),
    **dict.fromkeys(["init-addr", "resolvers", "resolve-prefer", "resolve-opts", "resolve-net"], ".+"),
    **dict.fromkeys(["enabled", "disabled", "ssl", "no-ssl"], ""),
}
SERVER_OPTIONS = {
    **SERVER_MODELLED,
    **SERVER_REAL,
    **SERVER_REPLACED,
    **dict.fromkeys(
        """addr port agent-addr agent-port agent-inter agent-send track alpn check-alpn proto check-proto ciphers
        ciphersuites crl-file namespace socks4 redir usesrc interface ssl-min-ver ssl-max-ver pool-max-conn
        pool-low-conn pool-purge-delay max-reuse proxy-v2-options init-state guid hash-key npn ws curves""".split(),
        ".+",
    ),
    **dict.fromkeys(
        """agent-check no-agent-check send-proxy send-proxy-v2 send-proxy-v2-ssl send-proxy-v2-ssl-cn no-send-proxy
        check-send-proxy check-via-socks4 force-tlsv12 force-tlsv13 no-sslv3 no-tlsv10 no-tlsv11 no-tls-tickets
        no-ssl-reuse ssl-reuse non-stick stick tfo allow-0rtt no-tlsv12 no-tlsv13 no-send-proxy-v2""".split(),
        "",
    ),
}
