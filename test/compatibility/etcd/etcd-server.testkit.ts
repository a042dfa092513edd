/** Starts one real etcd for tests, in a directory of its own, with a gRPC connection to it. */
import { execFileSync, spawn } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { credentials, status, type Client, type ServiceError } from '@grpc/grpc-js'
import { kvClientConstructor, leaseClientConstructor, type Plain } from './etcd-proto.ts'
import { freePorts } from '../../../src/platform/world/node/index.ts'

export type EtcdService = 'KV' | 'Lease'
export type Refusal = { readonly code: number; readonly message: string }
export type EtcdAnswer = { readonly response: Plain } | { readonly refusal: Refusal }

export interface EtcdServer {
  readonly version: string
  readonly address: string
  call(service: EtcdService, method: string, request: Plain): Promise<EtcdAnswer>
  close(): Promise<void>
}

/**
 * Returns the first line of `etcd --version`, or undefined if etcd is not installed. Throws in CI, where it must be.
 */
export function etcdVersion(): string | undefined {
  try {
    return execFileSync('etcd', ['--version'], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).split('\n')[0]
  } catch {
    if (process.env['CI'] === 'true') throw new Error('etcd is not installed, and CI=true: .ci/install must install it')
    return undefined
  }
}

/** A temporary directory, in memory if possible so that fsync is free. */
export function quickDirectory(): string {
  return mkdtempSync(join(existsSync('/dev/shm') ? '/dev/shm' : tmpdir(), 'skein-etcd-'))
}

export async function startEtcdServer(more: readonly string[] = []): Promise<EtcdServer> {
  const version = etcdVersion()
  if (version === undefined) throw new Error('etcd is not installed')
  const directory = quickDirectory()
  const [client, peer] = await freePorts(2)
  const url = `http://127.0.0.1:${client}`
  const peerUrl = `http://127.0.0.1:${peer}`
  const flags = `--name=e --data-dir=${directory} --log-level=error --initial-cluster=e=${peerUrl}
    --listen-client-urls=${url} --advertise-client-urls=${url}
    --listen-peer-urls=${peerUrl} --initial-advertise-peer-urls=${peerUrl}`
  const child = spawn('etcd', [...flags.split(/\s+/), ...more], { stdio: ['ignore', 'ignore', 'pipe'] })
  let said = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => (said = (said + text).slice(-4_000)))
  const exited = new Promise<void>((resolve) => child.once('exit', () => resolve()))
  const channel = `127.0.0.1:${client}`
  const KV = kvClientConstructor()
  const Lease = leaseClientConstructor()
  const clients = {
    KV: new KV(channel, credentials.createInsecure()),
    Lease: new Lease(channel, credentials.createInsecure()),
  }
  const close = async (): Promise<void> => {
    for (const one of Object.values(clients)) one.close()
    child.kill('SIGKILL')
    await exited
    rmSync(directory, { recursive: true, force: true })
  }
  try {
    await ready(
      clients.KV,
      () => child.exitCode ?? child.signalCode,
      () => said,
    )
  } catch (error) {
    await close()
    throw error
  }

  return {
    version,
    address: channel,
    call: (service, method, request) =>
      new Promise((resolve, reject) => {
        const unary = (clients[service] as unknown as Readonly<Record<string, Unary>>)[method] as Unary
        unary.call(clients[service], request, (error, response) => {
          if (error === null) return resolve({ response: response as Plain })
          if (error.code === status.UNAVAILABLE) return reject(new Error(`etcd has gone: ${error.details}\n${said}`))
          resolve({ refusal: { code: error.code, message: error.details } })
        })
      }),
    close,
  }
}

type Unary = (request: Plain, done: (error: ServiceError | null, response?: Plain) => void) => void

function ready(client: Client, ended: () => unknown, said: () => string): Promise<void> {
  return new Promise((resolve, reject) => {
    client.waitForReady(Date.now() + 60_000, (error) => {
      if (error === undefined) resolve()
      else reject(new Error(`etcd is not ready (exit ${String(ended())}): ${error.message}\n${said()}`))
    })
  })
}
