/** The machines of a simulated cluster that sizes itself: what a hook starts and stops. */
import type { Resize } from '../../ops/scale/index.ts'
import { slotName } from '../../protocol/wire/index.ts'
import type { SimCluster } from '../cluster.ts'

/** Starts or stops the server of one slot. A stopped server keeps its disk. */
export function applyToSlot(cluster: SimCluster, resize: Resize, slot: number): void {
  const name = slotName(resize, slot)
  const server = cluster.servers.find((one) => one.name === name)
  if (slot > resize.servers) return resize.isGrowOnly ? undefined : server?.member?.park()
  return server === undefined ? void cluster.join(name) : server.member?.unpark()
}

export function applyToSlots(cluster: SimCluster, resize: Resize): void {
  for (let slot = 1; slot <= Math.max(resize.servers, cluster.servers.length); slot++)
    applyToSlot(cluster, resize, slot)
}
