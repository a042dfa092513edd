/**
 * A simulated browser whose tabs share a store. Like a real one, it grants locks to frozen tabs, reports lost locks
 * late, and fences old writers.
 */
import assert from 'node:assert/strict'
import { createMachines, trackTimers, type Machines } from '../../replication/crdt/machine.testkit.ts'
import type { Timer } from '../../platform/world/index.ts'
import type { SharedOfflineClient } from './device.ts'
import { remoteOf, type Network } from './device.testkit.ts'
import { visibleOf } from './invariants.testkit.ts'
import type { Sharing } from './tabs-platform.ts'
import type { TabMessage } from './tab-messages.ts'
import { openTabs } from './tabs.ts'
import type { Remote } from './types.ts'

/** An upper bound on the time to open a tab. */
const OPENS_MS = 7

export type Tab = {
  readonly device: SharedOfflineClient
  isVisible: boolean
  readonly isFrozen: boolean
  /** Freezes the tab, queueing its messages. `isTold`: the page receives freeze and resume events. */
  freeze(isTold?: boolean): void
  thaw(): void
  /** Crashes the tab, dropping its pending work. */
  kill(): void
  /** The tab's visible state at its last change notification. */
  told: string
  /** Returns what the tab has open: `channel`, `store`, `sleep` while it listens for that, and each `timer` and `stream`. */
  holds(): readonly string[]
}

export type TestBrowser = {
  /** One server, which has what the tabs have sent. */
  readonly machines: Machines
  readonly network: Network
  readonly tabs: readonly Tab[]
  readonly records: ReadonlyMap<string, string>
  /** The values of all writes that have reached the server. */
  readonly arrived: ReadonlySet<string>
  readonly storage: { isFull: boolean; isUnreadable: boolean }
  /** All messages broadcast between tabs. */
  readonly said: TabMessage[]
  /** The server rejects writes with this value. */
  refuses: string | undefined
  run(forMs: number): void
  open(): Tab
  /** Opens a scripted tab that holds the lock. Returns its broadcast function. */
  play(heard: (message: TabMessage) => void): (message: TabMessage) => void
}

type Wish = {
  readonly page: Page
  readonly held: (release: () => void) => void
  readonly lost: () => void
  state: 'waits' | 'given' | 'held' | 'over'
}

/** What the browser knows of a tab. */
type Page = {
  /** Does something in this tab, once it is not frozen any more. */
  act(what: () => void): void
  isDead: boolean
  heard: (message: unknown) => void
  readonly open: Map<unknown, string>
}

/** A simulated Web Lock: one holder and a wait queue. */
function createLocks(later: (act: () => void) => void): {
  ask(one: Wish, isTaken: boolean): void
  release(one: Wish): void
  leave(page: Page): void
} {
  let holder: Wish | undefined
  let queue: Wish[] = []
  const give = (one: Wish): void => {
    holder = one
    one.state = 'given'
    later(() =>
      one.page.act(() => {
        if (one.state !== 'given') return release(one)
        one.state = 'held'
        return one.held(() => later(() => release(one)))
      }),
    )
  }
  const release = (one: Wish): void => {
    one.state = 'over'
    queue = queue.filter((other) => other !== one)
    if (holder !== one) return
    holder = undefined
    const next = queue.shift()
    if (next !== undefined) give(next)
  }
  return {
    ask(one, isTaken) {
      const before = holder
      if (before === undefined) give(one)
      else if (isTaken) {
        give(one)
        // A frozen tab first receives the grant, then the loss of the lock.
        later(() => before.page.act(() => before.state === 'held' && before.lost()))
      } else queue.push(one)
    },
    release,
    leave(page) {
      queue = queue.filter((one) => one.page !== page)
      if (holder?.page === page) release(holder)
    },
  }
}

export function createBrowser(random: () => number): TestBrowser {
  const machines = createMachines(1, 1_000, random, () => undefined)
  machines.run(20)
  const always = machines.clock(() => true)
  const network: Network = { at: 0, late: [], draw: () => 'arrives' }
  const records = new Map<string, string>()
  const arrived = new Set<string>()
  const pages = new Set<Page>()
  const tabs: Tab[] = []
  const locks = createLocks((act) => void always.setTimer(random(), act))
  /** Only the tab with the latest term may write the store. */
  let term = 0
  const storage = { isFull: false, isUnreadable: false }
  const said: TabMessage[] = []

  const storeOf = (page: Page): Sharing['store'] => {
    let own = 0
    let over = (): void => undefined
    const delayMs = 3 * random()
    /** A tab's store operations run and complete in order. */
    const ask = (act: () => (() => void) | undefined): void =>
      void always.setTimer(delayMs, () => {
        const answer = page.isDead ? undefined : act()
        if (answer !== undefined) always.setTimer(delayMs, () => page.act(answer))
      })
    return {
      kept: 'kept',
      load: (done) =>
        ask(() => {
          const found = storage.isUnreadable ? undefined : new Map(records)
          return () => done(found)
        }),
      begin(done, isOver) {
        over = isOver
        ask(() => {
          own = ++term
          const begun = own
          return () => done(begun)
        })
      },
      commit: (changes, done) =>
        ask(() => {
          if (own !== term) return () => over()
          if (storage.isFull) return () => done(false)
          for (const [name, text] of changes) {
            if (text === undefined) records.delete(name)
            else records.set(name, text)
          }
          return () => done(true)
        }),
      clear: (done) =>
        ask(() => {
          term++
          records.clear()
          return done
        }),
      close(done) {
        page.open.delete('store')
        done()
      },
    }
  }

  const remoteFor = (page: Page): Remote => {
    const remote = remoteOf(machines, network)
    return {
      pull(asked, heard, ended) {
        page.open.set(asked, 'stream')
        const stop = remote.pull(
          asked,
          (news) => page.act(() => heard(news)),
          (why) => page.open.delete(asked) && page.act(() => ended(why)),
        )
        return () => {
          page.open.delete(asked)
          stop()
        }
      },
      push(request, done) {
        if (request.writes.some(({ value }) => value === browser.refuses)) {
          const results = request.writes.map(() => ({ refusal: 'not yours' }))
          always.setTimer(1, () => page.act(() => done({ type: 'taken', results })))
          return () => undefined
        }
        if (network.at !== undefined) for (const { value } of request.writes) arrived.add(value)
        return remote.push(request, (answer) => void always.setTimer(random() * 5, () => page.act(() => done(answer))))
      },
    }
  }

  const tell = (from: Page, message: unknown): void => {
    said.push(message as TabMessage)
    for (const other of pages)
      if (other !== from) always.setTimer(1, () => other.act(() => other.heard(structuredClone(message))))
  }
  const play: TestBrowser['play'] = (heard) => {
    const page: Page = {
      isDead: false,
      heard: (message) => heard(message as TabMessage),
      act: (what) => what(),
      open: new Map(),
    }
    pages.add(page)
    locks.ask({ page, held: () => undefined, lost: () => undefined, state: 'waits' }, false)
    return (message) => tell(page, message)
  }

  const open = (): Tab => {
    let missed: (() => void)[] = []
    let isFrozen = false
    let isTold = false
    const sleeps = { asleep: (): void => undefined, awake: (): void => undefined }
    const page: Page = {
      isDead: false,
      heard: () => undefined,
      open: new Map(['store', 'channel', 'sleep'].map((one) => [one, one])),
      act(what) {
        if (page.isDead) return
        if (isFrozen) missed.push(what)
        else what()
      },
    }
    pages.add(page)
    const sharing: Sharing = {
      store: storeOf(page),
      lock(isTaken, held, lost) {
        const one: Wish = { page, held, lost, state: 'waits' }
        locks.ask(one, isTaken)
        return () => {
          if (one.state === 'waits') locks.release(one)
          else if (one.state === 'given') one.state = 'over'
        }
      },
      channel: {
        post: (message) => tell(page, message),
        listen: (heard) => void (page.heard = heard),
        close: () => void (pages.delete(page) && page.open.delete('channel')),
      },
      isVisible: () => tab?.isVisible ?? true,
      watchSleep(asleep, awake) {
        Object.assign(sleeps, { asleep, awake })
        return () => page.open.delete('sleep') && Object.assign(sleeps, { asleep() {}, awake() {} })
      },
    }
    const clock = {
      ...always,
      setTimer: (ms: number, act: () => void) => {
        let isCancelled = false
        const timer = always.setTimer(ms, () => page.act(() => isCancelled || act()))
        return {
          cancel() {
            isCancelled = true
            timer.cancel()
          },
        }
      },
    }
    const timers = new Set<Timer>()
    let tab: Tab | undefined
    const changed = (): void => void (tab && (tab.told = visibleOf(tab.device)))
    openTabs(
      { clock: trackTimers(clock, timers), random: machines.random, remote: remoteFor(page), sharing },
      { person: 'ann', keep: [''], changed },
      (device) => {
        assert.ok(typeof device !== 'string')
        tab = {
          device,
          isVisible: true,
          told: visibleOf(device),
          holds: () => [...page.open.values(), ...Array.from(timers, () => 'timer')],
          get isFrozen() {
            return isFrozen
          },
          freeze(isSaid = false) {
            if (isFrozen) return
            if (isSaid) sleeps.asleep()
            isTold = isSaid
            isFrozen = true
          },
          thaw() {
            if (!isFrozen) return
            isFrozen = false
            if (isTold) sleeps.awake()
            const acts = missed
            missed = []
            for (const act of acts) page.act(act)
          },
          kill() {
            page.isDead = true
            pages.delete(page)
            locks.leave(page)
            if (tab !== undefined && tabs.includes(tab)) tabs.splice(tabs.indexOf(tab), 1)
          },
        }
        tabs.push(tab)
      },
    )
    machines.run(OPENS_MS)
    assert.ok(tab !== undefined)
    return tab
  }
  const run = (forMs: number): void => machines.run(forMs)
  const browser: TestBrowser = {
    machines,
    network,
    tabs,
    records,
    arrived,
    storage,
    said,
    refuses: undefined,
    run,
    open,
    play,
  }
  return browser
}
