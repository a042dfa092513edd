/**
 * Watches the accounts of the scenario `cross-shard`. A client writes a receipt once its transfer is acknowledged, and the
 * check `watch` demands that it arrives after the transfer's own write under the same partition key.
 */
import { connectClient } from '../../client/index.ts'
import { SkeinError, text } from '../../platform/base/index.ts'
import type { Stage } from '../run-case.ts'

export const TRANSFER_KEY: string = 'transfer'
export const RECEIPT_KEY: string = 'receipt'

const PAUSE_MS = 50

export class LedgerWatcher {
  readonly problems: string[] = []
  /** The receipts whose order was checked. */
  checked = 0
  readonly #stage: Stage
  /** The transfers that began while the watch was established, and has been resumed since. */
  readonly #expected = new Set<string>()
  /** Partition key and id of the transfers that have arrived. */
  readonly #arrived = new Set<string>()
  #token: string | undefined
  #stop: (() => void) | undefined

  constructor(stage: Stage) {
    this.#stage = stage
  }

  /** Call it before a transfer begins. */
  expect(id: string): void {
    if (this.#token !== undefined) this.#expected.add(id)
  }

  start(space: string): void {
    if (this.#stop === undefined) void this.#follow(space)
  }

  stop(): void {
    this.#stop?.()
  }

  async #follow(space: string): Promise<void> {
    const { simulation, cluster, access } = this.#stage
    const client = connectClient(simulation.process('ledger-watcher').world, {
      ...access,
      endpoints: cluster.endpoints,
    })
    const stopping = new AbortController()
    this.#stop = () => stopping.abort()
    const { signal } = stopping
    while (!signal.aborted) {
      try {
        const after = this.#token
        const watch = client.space(space, { kind: 'sharded' }).watch({ signal, ...(after !== undefined && { after }) })
        await watch.started
        this.#token ??= watch.token
        for await (const { events } of watch) {
          for (const { entry } of events) this.#note(entry.key, entry.bytes)
          this.#token = watch.token ?? this.#token
        }
      } catch (error) {
        if (!(error instanceof SkeinError)) throw error
        if (error.code === 'compacted') {
          this.#token = undefined
          this.#expected.clear()
        }
        await simulation.sleep(PAUSE_MS)
      }
    }
    client.close()
  }

  #note(key: string, value: Uint8Array): void {
    const [owner, name] = key.split('/')
    if (name !== TRANSFER_KEY && name !== RECEIPT_KEY) return
    const id = text(value)
    if (name === TRANSFER_KEY) return void this.#arrived.add(`${owner} ${id}`)
    if (!this.#expected.has(id)) return
    this.checked++
    if (!this.#arrived.has(`${owner} ${id}`)) this.problems.push(`watch: ${key} came before its transfer ${id}`)
  }
}
