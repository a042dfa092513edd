/**
 * The files in the agent's directory: `ledger`, `writer`, the spool in `out/` and the inbox in `in/`. Each ends with a CRC-32,
 * because the other site would trust damage that the agent has sealed. A damaged file counts as missing.
 */
import { concatBytes, readU32, SkeinError, writeU32 } from '../../platform/base/index.ts'
import { LEDGER, PAYLOAD, type Ledger, type Payload } from '../../protocol/wire/index.ts'
import { nameOf, type AgentContext } from './context.ts'

const PAYLOAD_NAME = /^(?:in|out)\/[0-9a-f]{12}-[0-9a-f]{16}$/

type Directory = Pick<AgentContext, 'world' | 'store'>

/** A payload without its message, as the agent keeps it in memory. */
export type Header = { readonly sizeBytes: number } & (
  | Omit<Extract<Payload, { type: 'delta' }>, 'message'>
  | Omit<Extract<Payload, { type: 'piece' }>, 'message'>
)

export const headerOf = ({ message, ...header }: Payload): Header => ({ ...header, sizeBytes: message.length })

export interface BundleStore {
  /** Reads every header, in the order of the bundle numbers, and deletes damaged files. */
  load(): Promise<readonly Header[]>
  read(header: Pick<Header, 'id'>): Promise<Payload | undefined>
  write(payload: Payload): Promise<void>
  delete(headers: readonly Pick<Header, 'id'>[]): Promise<void>
}

export function openBundleStore(directory: Directory, subdirectory: 'in' | 'out'): BundleStore {
  const { store } = directory
  const pathOf = ({ id }: Pick<Header, 'id'>): string => `${subdirectory}/${nameOf(id)}`
  const read = async (path: string): Promise<Payload | undefined> => {
    const bytes = await readChecked(directory, path)
    const payload = bytes && PAYLOAD.decode(bytes)
    return payload?.ok === true ? payload.value : undefined
  }
  return {
    async load() {
      await store.removeUnfinished?.((name) => PAYLOAD_NAME.test(name), [subdirectory])
      const paths = (await store.list(`${subdirectory}/`))
        .map(({ name }) => name)
        .filter((name) => PAYLOAD_NAME.test(name))
      const headers: Header[] = []
      for (const path of paths.sort()) {
        const payload = await read(path)
        if (payload === undefined) await store.delete(path)
        else headers.push(headerOf(payload))
      }
      return headers
    },
    read: (header) => read(pathOf(header)),
    write: (payload) => writeChecked(directory, pathOf(payload), PAYLOAD.encode(payload)),
    async delete(headers) {
      for (const header of headers) await store.delete(pathOf(header))
    },
  }
}

/** Returns the snapshots of which every piece is there, each with its pieces in order. */
export function completeSnapshots<T extends Header>(headers: Iterable<T>): readonly (readonly T[])[] {
  const pieces = new Map<string, T>()
  for (const header of headers) if (header.type === 'piece') pieces.set(nameOf(header.id), header)
  const complete: T[][] = []
  for (const last of pieces.values()) {
    if (last.type !== 'piece' || !last.isLast || last.sequence >= pieces.size) continue
    const first = last.id.number - last.sequence
    const snapshotPieces = Array.from({ length: last.sequence + 1 }, (_, i) =>
      pieces.get(nameOf({ ...last.id, number: first + i })),
    )
    if (snapshotPieces.every((piece) => piece !== undefined)) complete.push(snapshotPieces)
  }
  return complete
}

export async function readLedger(directory: Directory): Promise<Ledger | undefined> {
  const bytes = await readChecked(directory, 'ledger')
  const ledger = bytes && LEDGER.decode(bytes)
  return ledger?.ok === true ? ledger.value : undefined
}

export const writeLedger = (directory: Directory, ledger: Ledger): Promise<void> =>
  writeChecked(directory, 'ledger', LEDGER.encode(ledger))

export async function writeChecked({ world, store }: Directory, name: string, bytes: Uint8Array): Promise<void> {
  const checksum = new Uint8Array(4)
  writeU32(checksum, 0, world.checksum(bytes))
  await store.put(name, concatBytes([bytes, checksum]))
}

export async function readChecked({ world, store }: Directory, name: string): Promise<Uint8Array | undefined> {
  const file = await store.get(name).catch((error: unknown) => {
    if (!(error instanceof SkeinError) || error.code !== 'backup-damaged') throw error
  })
  if (file === undefined || file.length < 4) return undefined
  const bytes = file.subarray(0, -4)
  return world.checksum(bytes) === readU32(file, bytes.length) ? bytes : undefined
}
