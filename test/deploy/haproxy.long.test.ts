/**
 * Runs Debian's HAProxy with the configuration in deploy/haproxy, in front of real servers with TLS that are killed one
 * after the other.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import https from 'node:https'
import { connect } from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { createTestCa } from '../support/certificates.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { pause, serverProcesses } from '../support/processes.testkit.ts'

const CONFIGURATION = fileURLToPath(new URL('../../../deploy/haproxy/haproxy.cfg', import.meta.url))
/** How long an outage may last: two failed checks and an election, on a busy machine. */
const OUTAGE_MS = 60_000

type Row = { readonly kvs?: readonly { readonly value: string }[]; readonly count?: string }

/** Substitutes the test's addresses into the configuration, and fails if a placeholder is missing. */
function configure(port: number, ca: string, endpoints: readonly string[]): string {
  let text = readFileSync(CONFIGURATION, 'utf8')
  const changes: readonly (readonly [from: string, to: string])[] = [
    ['bind :2379', `bind 127.0.0.1:${port}`],
    ['/etc/haproxy/skein-ca.pem', ca],
    ...endpoints.map((endpoint, i) => [`10.0.0.${i + 1}:7701`, endpoint] as const),
  ]
  for (const [from, to] of changes) {
    assert.ok(text.includes(from), from)
    text = text.replace(from, to)
  }
  return text
}

/**
 * Returns the configuration as versions from 3.3 on understand it: they take the server name of a check's TLS from its
 * host, unless another one is given.
 */
function asSince33(text: string): string {
  const host = /^\s*http-check send .*hdr host (\S+)/im.exec(text)?.[1]
  return host === undefined ? text : text.replace('check-ssl', `check-sni ${host} check-ssl`)
}

test(
  'clients behind HAProxy keep working while servers die',
  { skip: missing('haproxy') || missing('openssl') },
  async (t) => {
    const testCa = createTestCa(t)
    const { cert, key } = testCa.issue('server')
    const tls = ['--tls-cert', cert, '--tls-key', key, '--tls-ca', testCa.ca]
    const servers = await serverProcesses(3, tls)
    t.after(() => servers.close())
    const [port] = (await freePorts(1)) as [number]
    const file = join(testCa.directory, 'haproxy.cfg')
    writeFileSync(file, asSince33(configure(port, testCa.ca, servers.endpoints)))
    execFileSync('haproxy', ['-c', '-q', '-f', file], { stdio: 'pipe' })

    for (const i of [0, 1, 2]) servers.start(i)
    const proxy = spawn('haproxy', ['-db', '-q', '-f', file], { stdio: 'ignore' })
    t.after(() => proxy.kill('SIGKILL'))

    const ca = readFileSync(testCa.ca)
    for (const endpoint of servers.endpoints) while (!(await isReady(endpoint, ca))) await pause(20)
    const post = (path: string, body: object): Promise<Row> =>
      new Promise((resolve, reject) => {
        const options = { method: 'POST', ca, agent: false, timeout: 3_000 } as const
        const request = https.request(`https://127.0.0.1:${port}/v3/${path}`, options, (response) => {
          let text = ''
          response.setEncoding('utf8').on('data', (part: string) => (text += part))
          response.once('error', reject)
          response.once('end', () => {
            if (response.statusCode === 200) resolve(JSON.parse(text) as Row)
            else reject(new Error(text))
          })
        })
        request.once('timeout', () => request.destroy(new Error('no answer')))
        request.once('error', reject)
        request.end(JSON.stringify(body))
      })

    let written = 0
    const put = (): Promise<unknown> => post('kv/put', { key: btoa(`key${written}`), value: btoa(String(written)) })
    /** Keeps writing until 20 consecutive calls succeed. */
    const settle = async (what: string): Promise<void> => {
      const end = performance.now() + OUTAGE_MS
      let inRow = 0
      while (inRow < 20) {
        try {
          await put()
          written++
          inRow++
        } catch (error) {
          inRow = 0
          if (performance.now() > end) throw new Error(`${what}, no call succeeds for long`, { cause: error })
          await pause(50)
        }
      }
    }
    await settle('after the start')
    for (const i of [0, 1, 2]) {
      await servers.kill(i)
      await settle(`without S${i + 1}`)
      servers.start(i)
      await settle(`with S${i + 1} again`)
      // The next one may only be killed once this one is ready.
      while (!(await isReady(servers.endpoints[i] as string, ca))) await pause(20)
    }
    const { count } = await post('kv/range', { key: btoa('key'), range_end: btoa('kez'), count_only: true })
    assert.equal(Number(count), written)
  },
)

test('servers without TLS on loopback pass the check as well', { skip: missing('haproxy') }, async (t) => {
  const servers = await serverProcesses(3)
  t.after(() => servers.close())
  const [port] = (await freePorts(1)) as [number]
  const file = join(servers.directory, 'haproxy.cfg')
  const table = join(servers.directory, 'haproxy.sock')
  // This is what the file says to do for such servers.
  const text = configure(port, '', servers.endpoints).replace(/ check-ssl .*/, '')
  writeFileSync(file, text.replace(/^global$/m, `global\n    stats socket ${table}`))
  for (const i of [0, 1, 2]) servers.start(i)
  const proxy = spawn('haproxy', ['-db', '-q', '-f', file], { stdio: 'ignore' })
  t.after(() => proxy.kill('SIGKILL'))
  for (const i of [0, 1, 2]) await servers.healthy(i)
  // Until its first checks HAProxy takes every server for ready.
  while ((await passing(table)) < 3) await pause(50)
  assert.equal((await fetch(`http://127.0.0.1:${port}/readyz`)).status, 200)
})

/** Returns how many servers have passed HAProxy's last check, as its own table says. */
async function passing(table: string): Promise<number> {
  let text = ''
  try {
    const socket = connect(table)
    socket.write('show stat\n')
    for await (const part of socket.setEncoding('utf8')) text += String(part)
  } catch {
    return 0 // HAProxy is still starting.
  }
  return text.match(/^skein,S\d,.*,UP,.*,L7OK,/gm)?.length ?? 0
}

function isReady(endpoint: string, ca: Buffer): Promise<boolean> {
  return new Promise((resolve) => {
    https
      .get(`https://${endpoint}/readyz`, { ca, agent: false }, (response) => {
        response.resume()
        resolve(response.statusCode === 200)
      })
      .once('error', () => resolve(false))
  })
}
