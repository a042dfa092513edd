/**
 * A grpc-js connection to one Skein or etcd server, shared by several users. Cluster-specific ids and terms are masked
 * in responses.
 */
import assert from 'node:assert/strict'
import { Client, credentials, Metadata, status, type ServiceError } from '@grpc/grpc-js'
import { etcdService, type Plain, type ServiceName } from './etcd-proto.ts'
import type { EtcdAnswer } from './etcd-server.testkit.ts'

/**
 * `nobody` sends no token, and `forger` a forged one. `tester` is root, but authenticates again each time. The others
 * send their latest token.
 */
export type Caller = 'nobody' | 'forger' | 'tester' | 'root' | 'ann' | 'bob'

export type EtcdCall = { readonly service: ServiceName; readonly method: string; readonly request: Plain }

const TIMEOUT_MS = 60_000

export class Side {
  readonly address: string
  readonly #client: Client
  readonly #metadata: Readonly<Record<string, string>>
  /** Each user's latest token. The forged one has etcd's format: the suffix is a log index that etcd waits for. */
  readonly #tokens = new Map<string, string>([['forger', 'abcdefgh.1']])

  constructor(address: string, metadata: Readonly<Record<string, string>> = {}) {
    this.address = address
    this.#metadata = metadata
    this.#client = new Client(address, credentials.createInsecure(), { 'grpc.max_receive_message_length': -1 })
  }

  async ask(who: Caller, { service, method, request }: EtcdCall): Promise<EtcdAnswer> {
    const answer = await this.#call(who, { service, method, request })
    if ('refusal' in answer) return answer
    const { token, ...response } = answer.response
    if (typeof token !== 'string') return { response: comparable(response) }
    this.#tokens.set(who === 'tester' ? who : String(request['name']), token)
    return { response: { ...comparable(response), token: token !== '' } }
  }

  /** Returns the gRPC metadata that this user sends, with the user's last token. */
  metadataOf(who: Caller): Readonly<Record<string, string>> {
    const token = this.#tokens.get(who)
    return { ...this.#metadata, ...(token !== undefined && { token }) }
  }

  forgetTokens(): void {
    for (const who of ['tester', 'root', 'ann', 'bob', 'eve', '']) this.#tokens.delete(who)
  }

  close(): void {
    this.#client.close()
  }

  #call(who: Caller, { service, method, request }: EtcdCall): Promise<EtcdAnswer> {
    const definition = etcdService(service)[method]
    assert.ok(definition, `${service}/${method}`)
    const { path, requestSerialize, responseDeserialize, requestStream } = definition
    const metadata = new Metadata()
    const sent = method === 'Authenticate' ? this.#metadata : this.metadataOf(who)
    for (const [name, value] of Object.entries(sent)) metadata.set(name, value)
    const options = { deadline: Date.now() + TIMEOUT_MS }
    return new Promise((resolve, reject) => {
      const fail = (error: ServiceError): void => {
        const { code, details: message } = error
        if (code === status.UNAVAILABLE || code === status.DEADLINE_EXCEEDED)
          reject(new Error(`${this.address} does not answer ${path}: ${message}`))
        else resolve({ refusal: { code, message } })
      }
      if (!requestStream) {
        this.#client.makeUnaryRequest(
          path,
          requestSerialize,
          responseDeserialize,
          request,
          metadata,
          options,
          (error, response) => (error === null ? resolve({ response: response as Plain }) : fail(error)),
        )
        return
      }
      const stream = this.#client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata, options)
      stream.on('data', (response: Plain) => resolve({ response }))
      stream.on('error', fail)
      stream.end(request)
    })
  }
}

/** Masks ids and terms, and sorts leases and keys, which etcd lists in any order. */
function comparable(response: Plain): Plain {
  const { header, leases, keys, ...rest } = response
  const normalised: Record<string, unknown> = { ...rest, header: plainHeader(header as Plain | null) }
  if (Array.isArray(leases)) normalised['leases'] = (leases as readonly Plain[]).map(({ ID }) => String(ID)).sort()
  if (Array.isArray(keys)) normalised['keys'] = (keys as readonly Buffer[]).map((key) => key.toString('latin1')).sort()
  // A live lease's remaining TTL depends on timing, and is not compared.
  if (rest['grantedTTL'] !== undefined && Number(rest['TTL']) > 0) normalised['TTL'] = 'some time'
  return normalised
}

export function plainHeader(header: Plain | null): Plain | null {
  if (header === null) return null
  const isSet = (name: string): boolean => header[name] !== '0'
  return { ...header, clusterId: isSet('clusterId'), memberId: isSet('memberId'), raftTerm: isSet('raftTerm') }
}
