/** Coordination between pages of one origin (Web Locks, BroadcastChannel), and page lifecycle events. */

type Lock = (
  name: string,
  options: { readonly steal?: boolean; readonly ifAvailable?: boolean; readonly signal?: AbortSignal },
  held: () => Promise<void>,
) => Promise<void>
type PageEvents = {
  addEventListener?(type: string, listener: (event: { readonly persisted?: boolean }) => void): void
  removeEventListener?(type: string, listener: (event: { readonly persisted?: boolean }) => void): void
}
type Browser = PageEvents & {
  readonly navigator?: {
    readonly locks?: { readonly request: Lock }
    readonly storage?: { persist?(): Promise<boolean> }
  }
  readonly document?: PageEvents & { readonly visibilityState: string }
}
const browser = globalThis as unknown as Browser

/** A page hidden for longer may have been suspended, silently losing its connections. */
const SLEEP_MS = 10_000
/** Retry interval for a Web Lock request, which fails for a page in the back/forward cache. */
const RETRY_MS = 5_000

/**
 * Resolves with whether pages can elect a leader. Web Locks need a secure context, and may be blocked by the user or an
 * enclosing frame.
 */
export async function canShare(name: string): Promise<boolean> {
  const { locks } = browser.navigator ?? {}
  if (locks === undefined || typeof BroadcastChannel !== 'function') return false
  try {
    await locks.request(`${name} (tried)`, { ifAvailable: true }, async () => undefined)
    return true
  } catch {
    return false
  }
}

/**
 * Requests a Web Lock and passes its release function to `held`. `steal` steals the lock; `lost` is called if another
 * page steals it. Returns a function that cancels the request.
 */
export function requestLock(
  name: string,
  steal: boolean,
  held: (release: () => void) => void,
  lost: () => void,
): () => void {
  const controller = new AbortController()
  const { signal } = controller
  let isHeld = false
  let isReleased = false
  const hold = async (): Promise<void> =>
    new Promise((resolve) => {
      isHeld = true
      held(() => {
        isReleased = true
        resolve()
      })
    })
  // The Web Locks API rejects an abort signal together with `steal`.
  const options = steal ? { steal: true } : { signal }
  const request = (): void => {
    browser.navigator?.locks?.request(name, options, hold).catch(() => {
      if (isReleased || signal.aborted) return
      if (isHeld) lost()
      else setTimeout(() => signal.aborted || request(), RETRY_MS)
    })
  }
  request()
  return () => {
    if (!isHeld) controller.abort()
  }
}

export type PageChannel = {
  post(message: unknown): void
  listen(listener: (message: unknown) => void): void
  close(): void
}

/** Opens a BroadcastChannel to other pages. `arrived` is called before each message is delivered. */
export function openChannel(name: string, arrived: () => void): PageChannel {
  const channel = new BroadcastChannel(name)
  const send = channel.postMessage.bind(channel)
  let isClosed = false
  return {
    // A page may still post the result of its last commit after `close`, and a closed BroadcastChannel throws.
    post(message) {
      if (!isClosed) send(message)
    },
    listen(listener) {
      channel.addEventListener('message', (event) => {
        arrived()
        listener((event as unknown as { readonly data: unknown }).data)
      })
    },
    close() {
      isClosed = true
      channel.close()
    },
  }
}

export function isVisible(): boolean {
  return browser.document?.visibilityState !== 'hidden'
}

/** Requests persistent storage, and resolves with whether it was granted. Firefox prompts, so it may never resolve. */
export async function persist(): Promise<boolean> {
  try {
    return (await browser.navigator?.storage?.persist?.()) ?? false
  } catch {
    return false
  }
}

/** Calls back whenever the page's network may have changed. Returns a function that stops watching. */
export function watchNetwork(changed: () => void): () => void {
  let hiddenMs: number | undefined
  const check = (): void => {
    // Use the wall clock: the monotonic one may pause while a phone sleeps.
    const isLong = hiddenMs !== undefined && Math.abs(Date.now() - hiddenMs) > SLEEP_MS
    hiddenMs = isVisible() ? undefined : (hiddenMs ?? Date.now())
    if (isLong && isVisible()) changed()
  }
  check()
  return listenAll([
    [browser, 'online', changed],
    [browser, 'offline', changed],
    [browser.document, 'visibilitychange', check],
    ...resumeListeners(changed),
  ])
}

/**
 * Calls `asleep` when the browser freezes this page and `awake` when it resumes. Returns a function that stops
 * watching.
 */
export function watchSleep(asleep: () => void, awake: () => void): () => void {
  return listenAll([[browser.document, 'freeze', asleep], ...resumeListeners(awake)])
}

/** Calls back when the page is hidden or shown, or comes online. Returns a function that stops watching. */
export function watchVisibility(changed: () => void): () => void {
  return listenAll([
    [browser.document, 'visibilitychange', changed],
    [browser, 'online', changed],
    ...resumeListeners(changed),
  ])
}

type Listener = readonly [PageEvents | undefined, string, (event: { readonly persisted?: boolean }) => void]

/** The events that signal resuming from a freeze or from the back/forward cache. */
const resumeListeners = (awake: () => void): readonly Listener[] => [
  [browser.document, 'resume', awake],
  [browser, 'pageshow', ({ persisted = false }) => persisted && awake()],
]

function listenAll(all: readonly Listener[]): () => void {
  for (const [target, type, listener] of all) target?.addEventListener?.(type, listener)
  return () => {
    for (const [target, type, listener] of all) target?.removeEventListener?.(type, listener)
  }
}

/** Warns on the console, since browsers have no process warnings. */
export function warnPage(code: string, message: string): void {
  console.warn(`Skein: ${message} (${code})`)
}
