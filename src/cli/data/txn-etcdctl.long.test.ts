/** Sends the same lines through etcdctl and through the parser of `skein txn`, and compares what they leave in the store. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { missing } from '../../../test/compatibility/etcd/etcd.testkit.ts'
import { toHex } from '../../platform/base/index.ts'
import { Skein } from '../../index.ts'
import { parseTxn } from './txn-input.ts'

const CONDITIONS = [
  'value("a") = "\\x31"',
  'val(`a`) != `1`',
  'ver("a") > "-1"',
  'mod("a) = (") = "+0"',
  'value("a") >= "1"',
  'value("a") == "1"',
]
const OPERATIONS = [
  String.raw`put "\xff\000\a\v" "\u00e4\U0001F511\"\\\n"`,
  'put a\u00A0b it\'s\nput c {"n":"1"}\nput d ""\nput e\t"x"',
  // etcdctl 3.4 cuts a single-quoted word to the number of words, so these have one character each.
  `put 'k' '"'`,
  'put -- --k -1',
  'put a --ignore-value --prev-kv',
  'put a 2 --lease=7b\nput b 2 --lease 7b',
  'del "" --prefix',
  'del "" --from-key',
  'del ab --from-key',
  'del a --prefix=false',
  'del --prefix a',
  'del a b',
  'get "" --prefix --limit 1 --order=DESCEND --sort-by=MODIFY --keys-only --consistency=s',
  'del a b --prefix',
  'del a --prefix --from-key',
  'del ""',
  'put a 2 --prefix',
  String.raw`put a "\q"`,
]

test('skein txn does what etcdctl txn does, and rejects what it rejects', { skip: missing('etcdctl') }, async (t) => {
  const cluster = await startCluster(1)
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 120_000 })
  t.after(() => (client.close(), cluster.close()))
  await client.grantLease(3_600, { id: 0x7bn, keepAlive: false })
  const etcdctl = (input: string): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const words = [`--endpoints=${cluster.endpoints[0]}`, '--command-timeout=120s', '--dial-timeout=120s', 'txn']
      execFile('etcdctl', words, (error) => (error === null ? resolve(undefined) : reject(error))).stdin?.end(input)
    })
  async function outcome(run: () => Promise<unknown>): Promise<unknown> {
    await client.deleteRange({ prefix: '' })
    await Promise.all(['a', 'ab', 'b'].map((key) => client.put(key, '1')))
    const isAccepted = await run().then(
      () => true,
      () => false,
    )
    const { kvs } = await client.range({ prefix: '' })
    return [isAccepted, kvs.map(({ key, value, version, lease }) => [toHex(key), toHex(value), version, lease])]
  }
  for (const input of [
    ...CONDITIONS.map((line) => `${line}\n\nput r yes\n\nput r no\n\n`),
    ...OPERATIONS.map((line) => `\n${line}\n\n\n`),
  ])
    assert.deepEqual(await outcome(async () => client.txn(parseTxn(input))), await outcome(() => etcdctl(input)), input)
})
