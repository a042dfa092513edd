/** A data directory of 0.4.0's `skein etcd`, which had no peer URL, grows into a cluster. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { freePortRange, startSkein, temporaryDirectory, untilTrue } from '../../../src/cli/cli.testkit.ts'
import { Skein } from '../../../src/index.ts'
import { utf8 } from '../../../src/platform/base/index.ts'
import { createTestCa } from '../../support/certificates.testkit.ts'
import { buildOlder, missing, RELEASES } from './older.testkit.ts'

const { commit = '' } = RELEASES.find(({ version }) => version === '0.4.0') ?? {}
const temporary = temporaryDirectory()
after(() => temporary.remove())

test(
  'skein etcd keeps the data and cluster key of 0.4.0, and takes a second member',
  { skip: missing(commit) },
  async (t) => {
    const testCa = createTestCa(t)
    const { cert, key } = testCa.issue('peer')
    const port = await freePortRange(4)
    const [clientUrl, peerUrl] = [
      (at: number) => `http://127.0.0.1:${port + at}`,
      (at: number) => `https://127.0.0.1:${port + 2 + at}`,
    ]
    const flags = (at: number): string[] =>
      `etcd --name=m${at} --data-dir=${join(temporary.path, `m${at}`)} --listen-client-urls=${clientUrl(at)}
    --advertise-client-urls=${clientUrl(at)} --listen-peer-urls=${peerUrl(at)} --initial-advertise-peer-urls=${peerUrl(at)}
    --initial-cluster=m0=${peerUrl(0)}${at === 0 ? '' : `,m1=${peerUrl(1)} --initial-cluster-state=existing`}
    --peer-cert-file=${cert} --peer-key-file=${key} --peer-trusted-ca-file=${testCa.ca} --peer-client-cert-auth`.split(
        /\s+/,
      )
    const keyOf = (at: number): string => readFileSync(join(temporary.path, `m${at}`, 'cluster-key'), 'utf8')
    const connect = (at: number): ReturnType<typeof Skein.connect> =>
      Skein.connect({ endpoints: [`127.0.0.1:${port + at}`], timeoutMs: 120_000 })

    const older = spawn(process.execPath, [buildOlder(commit), ...flags(0)], { stdio: ['ignore', 'pipe', 'ignore'] })
    t.after(() => older.kill('SIGKILL'))
    await once(older.stdout, 'data')
    await using client = connect(0)
    await client.put('a', 'of 0.4.0')
    const oldKey = keyOf(0)
    older.kill('SIGTERM')
    await once(older, 'exit')

    await startSkein(flags(0)).line(/^serving/)
    await untilTrue(
      'the peer URL is published',
      async () => (await client.memberList()).members[0]?.peerUrls[0] === peerUrl(0),
    )
    assert.deepEqual((await client.memberList()).members[0]?.clientUrls, [clientUrl(0)])
    await client.memberAdd({ peerUrls: [peerUrl(1)] })
    await startSkein(flags(1)).line(/^serving/)
    await using second = connect(1)
    assert.deepEqual((await second.get('a'))?.value, utf8('of 0.4.0'))
    assert.deepEqual([keyOf(0), keyOf(1)], [oldKey, oldKey])
  },
)
