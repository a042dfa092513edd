/**
 * Runs a real kube-apiserver on loopback against given etcd endpoints, with a small client for its API.
 *
 * @example
 * await using apiserver = await Apiserver.start({ endpoints: cluster.endpoints })
 * await apiserver.call('POST', CONFIG_MAPS, configMap('a', 'text'))
 */
import { execFile, execFileSync, spawn, type ChildProcess } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { Agent, request } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { freePorts } from '../../../src/platform/world/node/index.ts'
import { pause } from '../../support/processes.testkit.ts'
import { missing } from '../etcd/etcd.testkit.ts'

/** Long enough for a heavily loaded machine. */
const READY_TIMEOUT_MS = 240_000
const LOG_CHARACTERS = 20_000

export const CONFIG_MAPS = '/api/v1/namespaces/default/configmaps'

export type KubeObject = {
  readonly metadata: { readonly name: string; readonly resourceVersion?: string }
  readonly data?: Readonly<Record<string, string>>
}
export type KubeList = {
  readonly metadata: { readonly resourceVersion: string; readonly continue?: string }
  readonly items: readonly KubeObject[]
}
/** For `ERROR`, `object` is a Status. */
export type WatchEvent = {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED' | 'BOOKMARK' | 'ERROR'
  readonly object: KubeObject
}
export type KubeWatch = {
  /** The events so far. */
  readonly events: readonly WatchEvent[]
  /** False once the apiserver has ended the watch, or `close` was called. */
  isOpen(): boolean
  close(): void
}

export type ApiserverOptions = {
  /** `HOST:PORT` or URLs, for `--etcd-servers`. */
  readonly endpoints: readonly string[]
  /** Further flags, such as `--etcd-cafile=…`. */
  readonly flags?: readonly string[]
  /** Default: `AlwaysAllow`. */
  readonly authorization?: 'RBAC'
  /** Called with each process that is started, for callers that must kill it on exit. */
  readonly onSpawn?: (child: ChildProcess) => void
}

/** A response with a status other than 2xx. */
export class ApiError extends Error {
  readonly status: number

  constructor(what: string, status: number, body: string) {
    super(`${what}: ${status} ${body.slice(0, 2_000)}`)
    this.status = status
  }
}

/** The reason for `skip` of node:test, or false if Kubernetes is installed. Throws in CI, where it must be. */
export function missingKubernetes(): string | false {
  return missing('kube-apiserver') || missing('kubectl')
}

export function configMap(name: string, value: string): KubeObject {
  return { metadata: { name }, data: { value } }
}

export class Apiserver {
  readonly #options: ApiserverOptions
  readonly #port: number
  readonly #directory = mkdtempSync(join(tmpdir(), 'skein-apiserver-'))
  readonly #token = randomUUID()
  readonly #agent: Agent
  #child: ChildProcess | undefined
  #log = ''

  /** Starts an apiserver and waits until it is ready. */
  static async start(options: ApiserverOptions): Promise<Apiserver> {
    const [port] = await freePorts(1)
    const apiserver = new Apiserver(options, port as number)
    try {
      await apiserver.restart()
    } catch (error) {
      await apiserver.close()
      throw error
    }
    return apiserver
  }

  private constructor(options: ApiserverOptions, port: number) {
    this.#options = options
    this.#port = port
    // One key serves TLS and signs service account tokens.
    const certificate = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=apiserver
      -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem`
    execFileSync('openssl', certificate.split(/\s+/), { cwd: this.#directory, stdio: 'pipe' })
    writeFileSync(join(this.#directory, 'tokens.csv'), `${this.#token},admin,admin,system:masters\n`)
    this.#agent = new Agent({ keepAlive: true, ca: readFileSync(join(this.#directory, 'cert.pem')) })
  }

  get port(): number {
    return this.#port
  }

  get certificate(): string {
    return readFileSync(join(this.#directory, 'cert.pem'), 'utf8')
  }

  /** The flags that let Helm in. */
  get helmFlags(): readonly string[] {
    return [`--kube-ca-file=${join(this.#directory, 'cert.pem')}`, `--kube-token=${this.#token}`]
  }

  /** The end of the apiserver's log. */
  get log(): string {
    return this.#log
  }

  /** Kills the process if it runs, starts it on the same port with these further flags, and waits until it is ready. */
  async restart(more: readonly string[] = []): Promise<void> {
    await this.kill()
    const urls = this.#options.endpoints.map((one) => (one.includes('://') ? one : `http://${one}`))
    // The endpoint reconciler rejects a loopback address.
    const flags = `--etcd-servers=${urls.join(',')} --bind-address=127.0.0.1 --secure-port=${this.#port}
      --advertise-address=127.0.0.1 --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/24
      --tls-cert-file=cert.pem --tls-private-key-file=key.pem --token-auth-file=tokens.csv
      --authorization-mode=${this.#options.authorization ?? 'AlwaysAllow'}
      --service-account-issuer=https://127.0.0.1 --service-account-key-file=cert.pem
      --service-account-signing-key-file=key.pem --disable-admission-plugins=ServiceAccount`
    const child = spawn('kube-apiserver', [...flags.split(/\s+/), ...(this.#options.flags ?? []), ...more], {
      cwd: this.#directory,
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    this.#child = child
    this.#options.onSpawn?.(child)
    child.stderr
      .setEncoding('utf8')
      .on('data', (more: string) => (this.#log = (this.#log + more).slice(-LOG_CHARACTERS)))
    await once(child, 'spawn')
    await this.ready()
  }

  /** Waits until `/readyz` passes, which needs the store and every watch cache, and the namespace `default` exists. */
  async ready(): Promise<void> {
    const endMs = performance.now() + READY_TIMEOUT_MS
    for (;;) {
      try {
        await text(await this.#open('GET', '/readyz'))
        await this.call('GET', '/api/v1/namespaces/default')
        return
      } catch (error) {
        if (!this.#isRunning() || performance.now() > endMs)
          throw new Error(`kube-apiserver is not ready: ${String(error)}\n${this.#log}`, { cause: error })
      }
      await pause(250)
    }
  }

  /** Sends a request and parses the response. A PATCH is a JSON merge patch. Rejects with an `ApiError`. */
  async call<T = KubeObject>(method: string, path: string, body?: unknown): Promise<T> {
    return JSON.parse(await text(await this.#open(method, path, body))) as T
  }

  /** Lists a collection in pages of `limit` objects. Calls `between` after each page but the last. */
  async list(path: string, limit: number, between?: () => Promise<unknown>): Promise<KubeList> {
    const items: KubeObject[] = []
    for (let token = ''; ; await between?.()) {
      const page = await this.call<KubeList>('GET', `${path}?limit=${limit}&continue=${token}`)
      items.push(...page.items)
      token = page.metadata.continue ?? ''
      if (token === '') return { metadata: page.metadata, items }
    }
  }

  /** Watches a collection for changes after `resourceVersion`. */
  async watch(path: string, resourceVersion: string): Promise<KubeWatch> {
    const response = await this.#open('GET', `${path}?watch=true&resourceVersion=${resourceVersion}`)
    const events: WatchEvent[] = []
    createInterface({ input: response })
      .on('line', (line) => events.push(JSON.parse(line) as WatchEvent))
      // A broken connection shows in `isOpen`.
      .on('error', () => {})
    return { events, isOpen: () => !response.destroyed, close: () => void response.destroy() }
  }

  /** Runs kubectl against this apiserver, and returns its output. */
  async kubectl(...args: readonly string[]): Promise<string> {
    const flags = [
      `--server=https://127.0.0.1:${this.#port}`,
      '--certificate-authority=cert.pem',
      `--token=${this.#token}`,
    ]
    const env = { PATH: process.env['PATH'], HOME: this.#directory }
    return (await promisify(execFile)('kubectl', [...flags, ...args], { cwd: this.#directory, env })).stdout
  }

  /** Sends SIGKILL and waits for the process to exit. */
  async kill(): Promise<void> {
    if (this.#child === undefined || !this.#isRunning()) return
    const exited = once(this.#child, 'exit')
    this.#child.kill('SIGKILL')
    await exited
  }

  async close(): Promise<void> {
    await this.kill()
    this.#agent.destroy()
    rmSync(this.#directory, { recursive: true, force: true })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  #isRunning(): boolean {
    return this.#child?.pid !== undefined && this.#child.exitCode === null && this.#child.signalCode === null
  }

  async #open(method: string, path: string, body?: unknown): Promise<IncomingMessage> {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json'
    const headers = { authorization: `Bearer ${this.#token}`, 'content-type': type }
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ host: '127.0.0.1', port: this.#port, method, path, headers, agent: this.#agent }, resolve)
        .on('error', reject)
        .end(body === undefined ? undefined : JSON.stringify(body))
    })
    const status = response.statusCode ?? 0
    if (status < 200 || status > 299) throw new ApiError(`${method} ${path}`, status, await text(response))
    return response
  }
}
