/** Reads the other site's files at the carrier. Nothing in them is trusted before it is authenticated. */
import { err, failure, ok, SkeinError, type Result } from '../../platform/base/index.ts'
import type { Bundle, Payload, VersionVector } from '../../protocol/wire/index.ts'
import { BUNDLE, decodeCrdtMessage, MAX_EXCHANGE_MESSAGE_BYTES } from '../../protocol/wire/index.ts'
import { covers, newestOf } from '../../replication/crdt/index.ts'
import type { Stored } from '../backup/index.ts'
import { MAX_BUNDLE_BYTES, vectorOf, type AgentContext } from './context.ts'
import { SUFFIX } from './file-names.ts'

/** A refused file is read again when its size changes, or after this time: a repair may keep the size. */
const REREAD_MS = 600_000

export type Refusal = { readonly name: string; readonly why: string }

export interface CarrierReader {
  /** Passes each new bundle to `take`, which must store it durably. The latest comes first, for its report. */
  read(onBundle: (bundle: Bundle) => Promise<void>): Promise<void>
  /** The refused files that are still at the carrier. */
  refused(): readonly Refusal[]
}

type Visited = { readonly sizeBytes: number; readonly atMs: number; readonly why: string | undefined }

/** On FAT and exFAT, macOS keeps the attributes of `NAME` in a file `._NAME`. */
const isBundle = ({ name }: Stored): boolean => name.endsWith(SUFFIX) && !name.includes('/._')

export function createCarrierReader(
  context: AgentContext,
  onRefused: (name: string, why: string) => void,
): CarrierReader {
  const { world, carrier, incoming, isQueue } = context
  const visited = new Map<string, Visited>()
  const isNew = ({ name, sizeBytes }: Stored): boolean => {
    const previous = visited.get(name)
    if (previous?.sizeBytes !== sizeBytes) return true
    return previous.why !== undefined && world.clock.monotonicMs() - previous.atMs >= REREAD_MS
  }
  return {
    async read(onBundle) {
      const files = (await carrier.list(`${incoming}/`)).filter(isBundle)
      const names = new Set(files.map(({ name }) => name))
      for (const name of visited.keys()) if (!names.has(name)) visited.delete(name)
      const unread = files.filter(isNew).sort((a, b) => (a.name < b.name ? -1 : 1))
      for (const file of [...unread.splice(-1), ...unread]) {
        const { name, sizeBytes } = file
        const bundle = await fetchBundle(context, file)
        if (bundle === undefined) continue
        const why = bundle.ok ? undefined : bundle.error.message
        if (bundle.ok) await onBundle(bundle.value)
        else if (why !== visited.get(name)?.why) onRefused(name, bundle.error.message)
        if (bundle.ok && isQueue) await carrier.delete(name)
        else visited.set(name, { sizeBytes, atMs: world.clock.monotonicMs(), why })
      }
    },
    refused: () => Array.from(visited).flatMap(([name, { why }]) => (why === undefined ? [] : { name, why })),
  }
}

const refusal = (why: string): Result<never> => err(failure('invalid-request', why))
/** Errors that concern one file, and must not keep the agent from the others. */
const SINGLE_FILE_ERRORS: ReadonlySet<string> = new Set(['backup-damaged', 'permission-denied', 'request-too-large'])

/** Undefined if the file has vanished since it was listed. */
async function fetchBundle(
  { carrier, cipher, marker }: AgentContext,
  { name, sizeBytes }: Stored,
): Promise<Result<Bundle> | undefined> {
  if (sizeBytes > MAX_BUNDLE_BYTES) return refusal(`it has ${sizeBytes} bytes, the limit is ${MAX_BUNDLE_BYTES}`)
  // Pipes and devices also list as empty, and reading one might never complete.
  if (sizeBytes === 0) return refusal('it is empty')
  let file: Uint8Array | undefined
  try {
    file = await carrier.get(name)
  } catch (error) {
    if (error instanceof SkeinError && SINGLE_FILE_ERRORS.has(error.code)) return refusal(error.message)
    throw error
  }
  if (file === undefined) return undefined
  const content = cipher.open(file)
  const bundle = content.ok ? BUNDLE.decode(content.value) : content
  if (!bundle.ok) return bundle
  const { report, payload } = bundle.value
  if (!covers(report.have, vectorOf(marker))) return refusal('its sender lacks the marker of this link')
  if ([...report.have.values()].some((number) => number >= 2 ** 48)) return refusal('a sequence number is too large')
  const why = payload && whyInconsistent(payload)
  return why === undefined ? ok(bundle.value) : refusal(why)
}

const areEqual = (a: VersionVector, b: VersionVector): boolean => covers(a, b) && covers(b, a)

/** The inbox goes by the header, and the replica by the message. The replica validates the rest. */
function whyInconsistent(payload: Payload): string | undefined {
  if (payload.message.length > MAX_EXCHANGE_MESSAGE_BYTES)
    return `its message has ${payload.message.length} bytes, the limit is ${MAX_EXCHANGE_MESSAGE_BYTES}`
  const decoded = decodeCrdtMessage(payload.message)
  if (!decoded.ok) return decoded.error.message
  const message = decoded.value
  const isConsistent =
    payload.type === 'delta'
      ? message.type === 'changes' && areEqual(newestOf(message.changes), payload.end)
      : message.type === 'cells' &&
        areEqual(message.vector, payload.end) &&
        message.sequence === payload.sequence &&
        message.isLast === payload.isLast
  return isConsistent ? undefined : 'its header does not describe its message'
}
