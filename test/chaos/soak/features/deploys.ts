/** Deploys without a volume, of a second application on loopback: no failed release or outage of its bucket loses a write. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { openSync } from 'node:fs'
import { join } from 'node:path'
import type { Feature } from '../feature.ts'
import type { PlatformReport } from './deploy-platform.ts'

export const DEPLOYS: Feature = {
  cases: ['deploys without a volume', 'failed deploys', 'outages of the bucket'],
  start(soak) {
    const log = openSync(join(soak.out, 'deploys.log'), 'w')
    // Detached, because Ctrl-C only ends the load.
    const child = fork(new URL('deploy-platform.js', import.meta.url), {
      stdio: ['ignore', log, log, 'ipc'],
      detached: true,
    })
    let report: PlatformReport | undefined
    const closed = once(
      child.once('message', (message: PlatformReport) => (report = message)),
      'close',
    )
    return {
      async afterLoad() {
        if (child.connected) child.send('finish')
        await closed
        if (report === undefined) return soak.fail('deploys: the platform has exited: see deploys.log')
        const { acknowledged, lost, starts, outages } = report
        soak.reached('deploys without a volume', starts.ready - 1)
        soak.reached('failed deploys', starts.failed)
        soak.reached('outages of the bucket', outages)
        const outcome = `deploys: ${lost} of ${acknowledged} acknowledged writes were lost`
        return lost > 0 ? soak.fail(outcome) : soak.log(outcome)
      },
    }
  },
}
