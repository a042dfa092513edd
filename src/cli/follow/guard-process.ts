/**
 * The watchdog process that unblocks etcd's writes if `skein follow finish` dies or stalls. Settings arrive over IPC,
 * to keep passwords out of `ps`. A closed IPC channel means that `finish` has exited.
 */
import { withWorld } from '../client-session.ts'
import type { WatchdogSettings } from './start-watchdog.ts'
import { runWatchdog } from '../../ops/follow/index.ts'
import { sidesOf } from '../../ops/node/follow/index.ts'

const gone = new Promise<void>((resolve) => process.once('disconnect', resolve))

async function watch({ etcd, skein }: WatchdogSettings): Promise<void> {
  await withWorld(async (connect, world) => {
    const sides = sidesOf(world, connect(etcd), connect(skein))
    // Check now that etcd and Skein are both reachable: otherwise this watchdog could not unblock etcd's writes later.
    await sides.skein.maintenance.follow({ type: 'look' })
    await sides.etcd.maintenance.alarms()
    process.send?.('watching')
    await runWatchdog(sides, gone)
  })
}

// Exit explicitly, or the watchdog's 30 s timer would keep this process alive, and `skein follow finish` waits for it.
const end = (): never => process.exit()

process.once('message', (settings) => {
  watch(settings as WatchdogSettings).then(end, (error: unknown) => {
    process.exitCode = 1
    if (!process.connected) end()
    process.send?.({ problem: error instanceof Error ? error.message : String(error) }, end)
  })
})
