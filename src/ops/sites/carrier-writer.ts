/** Writes this site's files at the carrier: the bundles that are due, or else a heartbeat with only a report. */
import { refuse } from '../../platform/base/index.ts'
import { BUNDLE, type Payload, type BundleReport } from '../../protocol/wire/index.ts'
import type { AgentContext } from './context.ts'
import { fileNameOf, isOwnFile } from './file-names.ts'
import type { Outbox } from './outbox.ts'
import { openWriterIdentity, type WriterIdentity } from './writer-identity.ts'

/** Heartbeats reveal that the last bundle was lost. They come every ten visits, but at least this often. */
const MAX_HEARTBEAT_MS = 600_000

export interface CarrierWriter {
  /** Requests a report even if no bundle is due, because there is something to acknowledge. */
  acknowledge(): void
  write(received: () => Promise<Pick<BundleReport, 'have' | 'held'>>): Promise<void>
}

export function createCarrierWriter(context: AgentContext, outbox: Outbox): CarrierWriter {
  const { world, carrier, outgoing, isQueue, cipher, everyMs } = context
  const { ledger } = outbox
  const pathOf = (name: string): string => `${outgoing}/${name}`
  const nameIn = (path: string): string => path.slice(outgoing.length + 1)
  const isOwn = (path: string): boolean => isOwnFile(cipher, nameIn(path))
  let identity: WriterIdentity | undefined
  let heartbeat = ''
  let heartbeatDueMs = Number.NEGATIVE_INFINITY
  let isTidy = false

  const put = async (incarnation: bigint, report: BundleReport, payload: Payload | undefined): Promise<string> => {
    const name = fileNameOf(cipher, report.tick, incarnation)
    await carrier.put(pathOf(name), cipher.seal(BUNDLE.encode({ report, payload })))
    heartbeatDueMs = world.clock.monotonicMs() + Math.min(MAX_HEARTBEAT_MS, 10 * everyMs)
    return name
  }

  return {
    acknowledge() {
      heartbeatDueMs = Number.NEGATIVE_INFINITY
    },
    async write(received) {
      if (!isTidy) await carrier.removeUnfinished?.(isOwn, [outgoing])
      isTidy = true
      const listed = new Set(isQueue ? [] : (await carrier.list(`${outgoing}/`)).map(({ name }) => name))
      if (identity === undefined) {
        identity = await openWriterIdentity(context, ledger.tick, [...listed].filter(isOwn).map(nameIn))
        ledger.tick = Math.max(ledger.tick, identity.startTick)
      }
      const { incarnation, isRivals } = identity
      const isMissing = (name: string): boolean => name === '' || (!isQueue && !listed.has(pathOf(name)))
      const due = outbox.bundles().filter(({ file }) => isMissing(file))
      const isSilent = world.clock.monotonicMs() >= heartbeatDueMs || (!isQueue && isMissing(heartbeat))
      if (due.length > 0 || isSilent) {
        const report = { ...(await received()), seen: ledger.seen, isDrained: outbox.bundles().length === 0 }
        // Reserve the ticks first: after a crash, a repeated tick would hide a newer report.
        let { tick } = ledger
        ledger.tick += Math.max(1, due.length)
        await outbox.saveLedger()
        if (due.length === 0) heartbeat = await put(incarnation, { ...report, tick: ++tick }, undefined)
        try {
          for (const bundle of due) {
            const payload = await outbox.read(bundle)
            if (payload !== undefined) bundle.file = await put(incarnation, { ...report, tick: ++tick }, payload)
          }
        } finally {
          if (due.length > 0) await outbox.saveLedger()
        }
      }
      const current = new Set([heartbeat, ...outbox.bundles().map(({ file }) => file)].map(pathOf))
      const others = [...listed].filter((path) => !current.has(path) && isOwn(path))
      for (const path of others) if (!isRivals(nameIn(path))) await carrier.delete(path)
      if (others.map(nameIn).some(isRivals))
        refuse(
          'contended',
          `another agent writes to ${outgoing} under the same site name (--as), and its files are left alone`,
          'The two sites of a link need different names: join with the other one, in a new --dir. Then delete the files in that directory of the carrier.',
        )
    },
  }
}
