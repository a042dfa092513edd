/** Bundles the etcd and Skein clients of a live migration with a real timer and random source. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Client } from '../../../client/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { Sides } from '../../follow/index.ts'

export function sidesOf(
  { random }: Pick<World, 'random'>,
  etcd: Client,
  skein: Client,
  onTrouble?: (why: string) => void,
): Sides {
  const draw = (): bigint => new DataView(random.bytes(8).slice().buffer).getBigUint64(0)
  return { etcd, skein, draw, pause: async (ms) => pause(ms), ...(onTrouble && { onTrouble }) }
}
