/** The records of a space that `shared-reads.ts` needs, and that the server therefore repeats in shared memory. */
import type { SpaceId } from '../../platform/base/index.ts'
import type { SharedPart } from '../engine/index.ts'
import { kindInterval } from './key-layout.ts'

const KINDS = ['revision', 'version', 'index', 'entry'] as const

export function sharedKeysOf(space: SpaceId): SharedPart['has'] {
  const starts = KINDS.map((kind) => kindInterval(space, kind, kind).start)
  const [root, high, low] = starts[0] as Uint8Array
  const kinds = starts.reduce((mask, start) => mask | (1 << (start[3] as number)), 0)
  return (key) => key[0] === root && key[1] === high && key[2] === low && ((kinds >> (key[3] as number)) & 1) === 1
}
