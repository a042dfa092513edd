/** The reason that `readiness()` gives while a directory's application is not ready. */
import { messageOf } from '../../../platform/base/index.ts'
import type { Phase } from './state.ts'

/** `linkProblem`: why no server can be reached, if so. `startObstacle`: what else a start waits for. */
export function whyUnready(phase: Phase, linkProblem: string | undefined, startObstacle: string): string {
  switch (phase.type) {
    case 'guest':
      return 'skein.start() has not been called'
    case 'starting':
      return linkProblem ?? startObstacle
    case 'failed':
      return `the start has failed: ${messageOf(phase.error)}`
    case 'started':
      return linkProblem ?? 'the server does not respond'
    case 'handing-over':
      return 'handing the store over to another instance'
    case 'superseded':
      return 'another instance has the store, and this one stands by'
    case 'stopping':
    case 'stopped':
      return 'stopping'
    default:
      return phase satisfies never
  }
}
