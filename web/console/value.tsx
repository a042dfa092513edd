/** Shows one key: its value, when it was last changed, and buttons to change or delete it. */
import type { JSX } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { formatSize } from '../../src/ops/health/index.ts'
import type { KeyValue } from '../../src/protocol/etcd/index.ts'
import { Action } from './action.tsx'
import { Command } from './command.tsx'
import { Editor } from './editor.tsx'
import { Formatted } from './formatted-value.tsx'
import { escapeBytes } from './escape.ts'
import { type ReadKey, useKeyspace } from './keyspace.ts'
import { usePage } from './page.tsx'
import { usePoll } from './poll.ts'
import { type Read, readWithStaleFallback } from './stale-reads.ts'
import { isAllowed } from './permissions.ts'
import { hrefOf } from './route.ts'
import { StaleWarning, PollResult } from './poll-result.tsx'
import { deleteUnchanged, isSameVersion } from './compare-and-swap.ts'
import { count } from './units.ts'

export function Value({ name }: { readonly name: Uint8Array }): JSX.Element {
  const { route, permissions, kind } = usePage()
  const { space, place } = route
  const [isEdited, setEdited] = useState(false)
  const found = useKey(name)
  return (
    <section class="value">
      <p class="back">
        <a href={hrefOf({ view: 'data', space, place })}>Back to the list</a>
      </p>
      <h2 class="name">
        <bdi>{escapeBytes(name)}</bdi>
      </h2>
      <PollResult of={found}>
        {({ value: kv, mayBeOld, isSlow }) => (
          <>
            {mayBeOld && <StaleWarning isSlow={isSlow} />}
            {kv === undefined ? <p>There is no such key.</p> : <Facts kv={kv} />}
            {isEdited ? (
              <Editor
                name={name}
                now={kv}
                isOff={mayBeOld}
                onDone={() => {
                  setEdited(false)
                  found.refresh()
                }}
              />
            ) : (
              <>
                {kv !== undefined && <Formatted bytes={kv.value} />}
                <div class="actions">
                  {isAllowed(permissions, 'save a value', name) && (
                    <button type="button" disabled={mayBeOld} onClick={() => setEdited(true)}>
                      {kv === undefined ? 'Create it' : 'Edit'}
                    </button>
                  )}
                  {kv !== undefined && <Delete kv={kv} isOff={mayBeOld} onDone={found.refresh} />}
                  {kind === 'strong' && (
                    <a href={hrefOf({ view: 'history', space, place, item: name })}>Past revisions</a>
                  )}
                  <a href={hrefOf({ view: 'changes', space, place: name })}>Watch</a>
                </div>
                {kv !== undefined && <Command words={['get']} space={space} keys={[name]} />}
              </>
            )}
          </>
        )}
      </PollResult>
    </section>
  )
}

function useKey(name: Uint8Array): ReturnType<typeof usePoll<Read<KeyValue | undefined>>> {
  const keyspace = useKeyspace()
  const last = useRef<ReadKey>(undefined)
  return usePoll(
    async (_client, signal) =>
      readWithStaleFallback(async (serializable) => {
        const known = last.current?.kv
        const { kv, clusterId } = await keyspace().read(name, last.current, { serializable, signal })
        // An unchanged value keeps its identity, so that it is not formatted again.
        last.current = { kv: isSameVersion(kv, known) ? known : kv, clusterId }
        return last.current.kv
      }),
    [name.join()],
    // No backoff: reading one key is cheap, and slow only if a server is down.
    { times: 1 },
  )
}

function Facts({ kv }: { readonly kv: KeyValue }): JSX.Element {
  return (
    <p class="dim">
      {formatSize(kv.value.length)}, written {count(kv.version, 'time')}, last in revision {kv.modRevision}
      {kv.lease !== 0n && `, expires with lease ${kv.lease.toString(16)}`}
    </p>
  )
}

type DeleteProps = { readonly kv: KeyValue; readonly isOff: boolean; readonly onDone: () => void }

function Delete({ kv, isOff, onDone }: DeleteProps): JSX.Element {
  const { ask, route } = usePage()
  const keyspace = useKeyspace()
  const run = async (): Promise<void> => {
    const detail = <Command words={['del']} space={route.space} keys={[kv.key]} />
    if (!(await ask({ title: `Delete ${escapeBytes(kv.key)}?`, action: 'Delete', detail }))) return
    await deleteUnchanged(keyspace(), kv)
    onDone()
  }
  return (
    <Action does="delete a key" at={kv.key} isOff={isOff} run={run}>
      Delete
    </Action>
  )
}
