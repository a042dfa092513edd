/**
 * Tells this agent's files at the carrier from those of a second agent that runs under the same site name. Their names
 * are authentic too, so each agent would take the other's for its own leftovers and delete them.
 *
 * The high half of an incarnation is the id of the agent's directory. An agent with a new directory inherits the files
 * that are at the carrier, as it must after losing the old one. A rival is known by writing later ones.
 */
import { text, utf8 } from '../../platform/base/index.ts'
import { drawId, type AgentContext } from './context.ts'
import { incarnationOf, tickOf } from './file-names.ts'
import { readChecked, writeChecked } from './records.ts'

export type WriterIdentity = {
  readonly incarnation: bigint
  /** The highest tick that was used before this process started. */
  readonly startTick: number
  /** Whether a file with an authentic name is another agent's. */
  readonly isFromRival: (name: string) => boolean
}

/** `inheritedTick` is the highest tick that was used before the directory got its id. */
type StoredIdentity = { readonly directoryId: number; readonly inheritedTick: number }

const FILE = 'writer'
const directoryOf = (incarnation: bigint): number => Number(incarnation >> 32n)

/** `names` are the authentic names in this site's directory at the carrier. */
export async function openWriterIdentity(
  context: AgentContext,
  ledgerTick: number,
  names: readonly string[],
): Promise<WriterIdentity> {
  const randomId = drawId(context.world)
  const startTick = names.reduce((highest, name) => Math.max(highest, tickOf(name)), ledgerTick)
  const saved = await readChecked(context, FILE)
  const stored: StoredIdentity =
    saved === undefined
      ? { directoryId: directoryOf(randomId), inheritedTick: startTick }
      : (JSON.parse(text(saved)) as StoredIdentity)
  if (saved === undefined) {
    if (startTick > ledgerTick)
      context.log('replacing the files that another --dir wrote under this site name: its agent must not run any more')
    await writeChecked(context, FILE, utf8(JSON.stringify(stored)))
  }
  const incarnation = (BigInt(stored.directoryId) << 32n) | BigInt.asUintN(32, randomId)
  return {
    incarnation,
    startTick,
    isFromRival(name) {
      const writer = incarnationOf(name)
      if (directoryOf(writer) !== stored.directoryId) return tickOf(name) > stored.inheritedTick
      // A copy of this directory has its id, and shows only by writing while this agent runs.
      return writer !== incarnation && tickOf(name) > startTick
    },
  }
}
