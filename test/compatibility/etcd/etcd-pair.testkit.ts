/**
 * Differential testing: each call goes to one Skein server and one etcd, and the responses must be equal, including
 * revisions.
 */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import type { Difference } from './etcd-differences.ts'
import { toPlain, type Plain } from './etcd-proto.ts'
import { rejectionSince35, permissionRejection } from './etcd-v35-auth.testkit.ts'
import type { EtcdAnswer, EtcdServer, Refusal } from './etcd-server.testkit.ts'
import { quickDirectory, startEtcdServer } from './etcd-server.testkit.ts'
import { Side, type EtcdCall, type Caller } from './etcd-side.testkit.ts'
import type { Operation } from '../../support/mvcc-operations.testkit.ts'

/** Sends Skein's calls to a data server, which forwards them. */
const THROUGH_DATA_SERVER = process.env['SKEIN_DATA_SERVER'] !== undefined

const METHODS: Readonly<Record<Operation['type'], readonly ['KV' | 'Lease', string]>> = {
  range: ['KV', 'Range'],
  put: ['KV', 'Put'],
  deleteRange: ['KV', 'DeleteRange'],
  txn: ['KV', 'Txn'],
  compact: ['KV', 'Compact'],
  leaseGrant: ['Lease', 'LeaseGrant'],
  leaseRevoke: ['Lease', 'LeaseRevoke'],
}

export function questionOf({ type, request }: Operation): EtcdCall {
  const [service, method] = METHODS[type]
  return { service, method, request: toPlain(request) }
}

function isEmptyTxn({ method, request }: EtcdCall): boolean {
  return method === 'Txn' && Object.keys(request).length === 0
}

export class Pair {
  readonly skein: Side
  readonly etcd: Side
  readonly version: string
  /** Coverage counts: equal responses by method, equal errors by text, and allowed differences by name. */
  readonly met: Map<string, number>
  revision = 1
  compacted = 0
  readonly #servers: readonly [TestCluster, EtcdServer]
  readonly #directory: string
  isAuthEnabled = false
  #rootPassword = ''

  private constructor(servers: readonly [TestCluster, EtcdServer], directory: string, met: Map<string, number>) {
    const [cluster, etcd] = servers
    this.#directory = directory
    this.#servers = servers
    this.skein = new Side(cluster.endpoints.at(-1) as string)
    this.etcd = new Side(etcd.address)
    this.version = etcd.version
    this.met = met
  }

  static async open(met: Map<string, number>): Promise<Pair> {
    const directory = quickDirectory()
    const skein = startCluster(THROUGH_DATA_SERVER ? 2 : 1, (place) => ({
      bcryptCost: 4,
      electionTimeoutMs: THROUGH_DATA_SERVER ? 1_000 : 100,
      voterCount: 1,
      dataDirectory: join(directory, String(place)),
    }))
    const etcd = startEtcdServer(['--bcrypt-cost=4', '--heartbeat-interval=10', '--election-timeout=100'])
    return new Pair(await Promise.all([skein, etcd]), directory, met)
  }

  /** Calls both servers, asserts that their responses are equal, and returns the response. */
  async same(who: Caller, question: EtcdCall): Promise<EtcdAnswer> {
    const refusal = await this.laterRefusal(who, question)
    const [actual, expected] = await Promise.all([
      this.skein.ask(who, question),
      refusal === undefined ? this.etcd.ask(who, question) : { refusal },
    ])
    assert.deepEqual(actual, expected, `${who}: ${question.method} ${JSON.stringify(question.request)}`)
    this.count('refusal' in actual ? actual.refusal.message : question.method)
    if ('response' in actual) this.#note(question, actual.response)
    return actual
  }

  /** Changes a key as root, and returns the revision. */
  async change(method: 'Put' | 'DeleteRange', request: Plain): Promise<number> {
    await this.#beTester()
    await this.same('tester', { service: 'KV', method, request })
    return this.revision
  }

  allow(difference: Difference): void {
    this.count(difference)
  }

  count(what: string, times = 1): void {
    this.met.set(what, (this.met.get(what) ?? 0) + times)
  }

  /** etcd 3.5's error for the call, or undefined if the installed etcd behaves like 3.5. */
  async laterRefusal(who: Caller, question: EtcdCall): Promise<Refusal | undefined> {
    const refusal = this.isAuthEnabled
      ? await rejectionSince35(this.etcd, who, question, (lease) => this.#keysOf(lease))
      : undefined
    if (refusal !== undefined) this.allow(isEmptyTxn(question) ? 'an empty transaction' : 'a refusal since 3.5')
    const ofPermission = refusal === undefined ? permissionRejection(question) : undefined
    if (ofPermission !== undefined) this.allow('a permission for no key')
    return refusal ?? ofPermission
  }

  /** Deletes all keys, leases, users and roles on both servers. */
  async empty(): Promise<void> {
    await this.#beTester()
    const ask = async (service: EtcdCall['service'], method: string, request: Plain = {}): Promise<Plain> => {
      const answer = await this.same('tester', { service, method, request })
      assert.ok('response' in answer, `${method}: ${JSON.stringify(answer)}`)
      return answer.response
    }
    await ask('Auth', 'AuthDisable')
    for (const name of (await ask('Auth', 'UserList'))['users'] as string[]) await ask('Auth', 'UserDelete', { name })
    for (const role of (await ask('Auth', 'RoleList'))['roles'] as string[]) await ask('Auth', 'RoleDelete', { role })
    for (const ID of (await ask('Lease', 'LeaseLeases'))['leases'] as string[])
      await ask('Lease', 'LeaseRevoke', { ID })
    await ask('KV', 'DeleteRange', { key: Buffer.of(0), rangeEnd: Buffer.of(0) })
  }

  async close(): Promise<void> {
    this.skein.close()
    this.etcd.close()
    await Promise.all(this.#servers.map(async (server) => server.close()))
    rmSync(this.#directory, { recursive: true, force: true })
  }

  #note({ method, request }: EtcdCall, response: Plain): void {
    const header = response['header'] as { readonly revision: string } | null
    this.revision = Math.max(this.revision, Number(header?.revision ?? 0))
    if (method === 'Compact') this.compacted = Number(request['revision'])
    if (method === 'AuthEnable') this.isAuthEnabled = true
    if (method === 'AuthDisable') {
      this.isAuthEnabled = false
      for (const side of [this.skein, this.etcd]) side.forgetTokens()
    }
    const isPassword = method === 'UserAdd' || method === 'UserChangePassword'
    if (isPassword && request['name'] === 'root') this.#rootPassword = String(request['password'])
  }

  /** Authenticates as root if auth is enabled. */
  async #beTester(): Promise<void> {
    if (!this.isAuthEnabled) return
    const request = { name: 'root', password: this.#rootPassword }
    await this.same('tester', { service: 'Auth', method: 'Authenticate', request })
  }

  async #keysOf(lease: string): Promise<readonly Buffer[]> {
    await this.#beTester()
    const question = { service: 'Lease', method: 'LeaseTimeToLive', request: { ID: lease, keys: true } } as const
    const answer = await this.etcd.ask('tester', question)
    assert.ok('response' in answer, JSON.stringify(answer))
    return (answer.response['keys'] as readonly string[]).map((key) => Buffer.from(key, 'latin1'))
  }
}
