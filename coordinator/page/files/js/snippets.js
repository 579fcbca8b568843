// Client code that connects to a group. The password is always a variable.

/**
 * @typedef {object} Target
 * @property {string} via
 * @property {{host: string, port: string}[]} addresses
 * @property {boolean} tls
 * @property {boolean} certificate Whether TLS clients need a certificate of their own.
 * @property {string} user Empty for the default user.
 * @property {string} masterName
 * @property {boolean} open Whether the sentinels need no password.
 */

const quote = JSON.stringify;

/** @param {(string | false)[]} parts */
const lines = (...parts) => parts.filter((part) => part !== false).join('\n');

/** @param {(string | false)[]} parts */
const list = (...parts) => parts.filter(Boolean).join(', ');

/** @param {Target} t */
function shell(t) {
  const [{ host, port }] = t.addresses;
  return [
    `redis-cli${t.via === 'cluster' ? ' -c' : ''} -h ${host} -p ${port}`,
    t.via === 'sentinel' && t.open ? '' : `${t.user && ` --user ${t.user}`} --askpass`,
    t.tls ? ' \\\n  --tls --cacert ca.pem' : '',
    t.certificate ? ' --cert cert.pem --key key.pem' : '',
    t.via === 'sentinel' ? ` \\\n  sentinel get-master-addr-by-name ${t.masterName}` : '',
  ].join('');
}

/** @param {Target} t */
function python(t) {
  const [{ host, port }] = t.addresses;
  const all = t.addresses.map((a) => `(${quote(a.host)}, ${a.port})`).join(', ');
  const options = list('**login', t.tls && '**tls');
  const sentinels = list(!t.open && '**login', t.tls && '**tls');
  return lines('import redis', '',
    `login = dict(${list(t.user && `username=${quote(t.user)}`, 'password=password')})`,
    t.tls && `tls = dict(${list('ssl=True, ssl_ca_certs="ca.pem"', t.certificate && 'ssl_certfile="cert.pem", ssl_keyfile="key.pem"')})`,
    { sentinel: lines(`sentinels = [${all}]`,
      `sentinel = redis.Sentinel(sentinels, sentinel_kwargs=dict(${sentinels}), ${options})`,
      `client = sentinel.master_for(${quote(t.masterName)})`),
    cluster: lines(`nodes = [redis.cluster.ClusterNode(*a) for a in [${all}]]`,
      `client = redis.RedisCluster(startup_nodes=nodes, ${options})`),
    }[t.via] ?? `client = redis.Redis(host=${quote(host)}, port=${port}, ${options})`);
}

/** @param {Target} t */
function node(t) {
  const each = t.addresses.map((a) => `host: ${quote(a.host)}, port: ${a.port}`);
  const all = `[${each.map((a) => `{ ${a} }`).join(', ')}]`;
  const options = list(t.user && `username: ${quote(t.user)}`, 'password', t.tls && 'tls');
  return lines(t.tls && 'import { readFileSync as read } from "node:fs";', 'import Redis from "ioredis";', '',
    t.tls && `const tls = { ${list('ca: read("ca.pem")', t.certificate && 'cert: read("cert.pem"), key: read("key.pem")')} };`,
    { sentinel: lines('const client = new Redis({', `  name: ${quote(t.masterName)},`, `  sentinels: ${all},`,
      !t.open && `  ${list(t.user && `sentinelUsername: ${quote(t.user)}`, 'sentinelPassword: password')},`,
      t.tls && '  sentinelTLS: tls, enableTLSForSentinelMode: true,', `  ${options},`, '});'),
    cluster: lines(`const nodes = ${all};`, `const client = new Redis.Cluster(nodes, { redisOptions: { ${options} } });`),
    }[t.via] ?? `const client = new Redis({ ${each[0]}, ${options} });`);
}

/** @param {Target} t */
function go(t) {
  const each = t.addresses.map((a) => quote(`${a.host.includes(':') ? `[${a.host}]` : a.host}:${a.port}`));
  const all = `[]string{${each.join(', ')}}`;
  const [kind, ...fields] = {
    sentinel: ['Failover', `MasterName: ${quote(t.masterName)}`, `SentinelAddrs: ${all}`,
      !t.open && t.user && `SentinelUsername: ${quote(t.user)}`, !t.open && 'SentinelPassword: password'],
    cluster: ['Cluster', `Addrs: ${all}`],
  }[t.via] ?? ['', `Addr: ${each[0]}`];
  fields.push(t.user && `Username: ${quote(t.user)}`, 'Password: password',
    t.tls && `TLSConfig: &tls.Config{${list('RootCAs: roots', t.certificate && 'Certificates: []tls.Certificate{cert}')}}`);
  const read = t.certificate
    ? ['cert, certErr := tls.LoadX509KeyPair("cert.pem", "key.pem")', 'ca, caErr := os.ReadFile("ca.pem")',
      'if err := errors.Join(certErr, caErr); err != nil {']
    : ['ca, err := os.ReadFile("ca.pem")', 'if err != nil {'];
  return lines('// import "github.com/redis/go-redis/v9"',
    t.tls && lines(...read, '\treturn err', '}', 'roots := x509.NewCertPool()', 'roots.AppendCertsFromPEM(ca)'),
    `client := redis.New${kind}Client(&redis.${kind}Options{`, ...fields.filter(Boolean).map((f) => `\t${f},`), '})');
}

/** @type {Record<string, (t: Target) => string>} */
export const snippets = { 'redis-cli': shell, 'redis-py': python, ioredis: node, 'go-redis': go };
