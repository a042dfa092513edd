/** skein.v1.Store/AwaitJob: long-polls until a queue may have a job. It does not claim the job. */
import { concatBytes, EMPTY, failure, utf8 } from '../../platform/base/index.ts'
import type { StreamHandler } from '../listener/index.ts'
import type { Requests } from '../../cluster/member/index.ts'
import { AWAIT_JOB_PATH, AWAIT_JOB_REQUEST } from '../../protocol/wire/index.ts'
import { toStatus } from './errors.ts'
import type { WaitingService } from './blocking-call.ts'

export function jobStreams(requests: Requests, waiting: WaitingService): ReadonlyMap<string, StreamHandler> {
  const awaitJob = waiting.handler(AWAIT_JOB_REQUEST.decode, ({ request: { queue, spare }, call, respond, fail }) => {
    const keys = { key: concatBytes([queue, utf8('/')]), rangeEnd: concatBytes([queue, utf8('0')]) }
    const refusal = requests.users.refusalOfRead(call, keys)
    if (refusal !== undefined) {
      fail(toStatus(refusal))
      return () => undefined
    }
    const leave = (): void => {
      stopWaiting()
      unsubscribe()
    }
    // Without a leader this server may miss new jobs, so the client must wait on another server.
    const unsubscribe = requests.onLeaderless(() => {
      leave()
      fail(toStatus(failure('no-leader', 'cannot wait for jobs: this server knows no leader')))
    })
    const stopWaiting = requests.awaitJob(
      queue,
      () => {
        unsubscribe()
        respond(EMPTY)
      },
      spare,
    )
    return leave
  })
  return new Map([[AWAIT_JOB_PATH, awaitJob]])
}
