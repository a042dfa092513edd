/**
 * The watchdog process that unblocks etcd's writes if `skein follow finish` dies or stalls. Settings arrive over IPC,
 * to keep passwords out of `ps`. A closed IPC channel means that `finish` has exited.
 */
import { withWorld } from '../client-session.ts'
import type { WatchdogSettings } from './start-watchdog.ts'
import { runWatchdog } from '../../ops/follow/index.ts'
import { migrationClustersOf } from '../../ops/node/follow/index.ts'

const disconnected = new Promise<void>((resolve) => process.once('disconnect', resolve))

async function watch({ etcd, skein }: WatchdogSettings): Promise<void> {
  await withWorld(async (connect, world) => {
    const clusters = migrationClustersOf(world, connect(etcd), connect(skein))
    // Check now that etcd and Skein are both reachable: otherwise this watchdog could not unblock etcd's writes later.
    await clusters.skein.maintenance.follow({ type: 'look' })
    await clusters.etcd.maintenance.alarms()
    process.send?.('watching')
    await runWatchdog(clusters, disconnected)
  })
}

// Exit explicitly, or the watchdog's 30 s timer would keep this process alive, and `skein follow finish` waits for it.
const exit = (): never => process.exit()

process.once('message', (settings) => {
  watch(settings as WatchdogSettings).then(exit, (error: unknown) => {
    process.exitCode = 1
    if (!process.connected) exit()
    process.send?.({ problem: error instanceof Error ? error.message : String(error) }, exit)
  })
})
