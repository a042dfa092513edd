/**
 * `skein demo train`: two offline clients edit the same notes and then sync. On a terminal it serves an interactive
 * page. Otherwise it runs a script with two Node.js clients, and verifies each step.
 */
import { join } from 'node:path'
import { openEdge, type Edge } from '../../edge.ts'
import type { AvailableSpace } from '../../client/index.ts'
import type { Connect } from '../client-session.ts'
import type { Supervisor } from '../../ops/node/supervisor/index.ts'
import { expect, type Narrator } from './demo-failover.ts'
import { until } from './demo-until.ts'
import { openTrainPage, type PhoneName, type TrainPage } from './train-page.ts'

const LIMIT_MS = 30_000
const PREFIX = 'notes/'
const DINNER = `${PREFIX}dinner`
const COFFEES = `${PREFIX}coffees`
const FIRST_NOTES = {
  train: 'The train leaves at 9:40',
  dinner: 'Pasta at eight',
  call: 'Call Ann',
} as const

export type TrainStage = {
  readonly directory: string
  readonly cleanups: (() => Promise<void>)[]
  readonly isInteractive: boolean
  isOpen: boolean
}
type Phones = readonly [Edge, Edge]

export async function runTrainDemo(
  { servers }: Supervisor,
  connect: Connect,
  narrator: Narrator,
  stage: TrainStage,
): Promise<void> {
  const endpoints = servers.map(({ address }) => address)
  const client = connect({ endpoints, timeoutMs: LIMIT_MS })
  await until('the space for notes is created', async () => {
    const spaces = await client.spaces.list()
    if (!spaces.some(({ name }) => name === 'notes')) await client.spaces.create('notes', { kind: 'available' })
    return true
  })
  const space = client.space('notes', { kind: 'available' })
  const token = async (): Promise<string> => space.deviceToken({ person: 'ann', write: [PREFIX] })
  await until('the servers issue device tokens', token)
  for (const [name, text] of Object.entries(FIRST_NOTES)) await space.register(`${PREFIX}${name}`).put(text)
  const page = await openTrainPage({ server: endpoints[0] ?? '', token })
  stage.cleanups.push(async () => page.close())

  if (stage.isInteractive) {
    narrator.chapter('Two phones have the same notes, and each can go into a tunnel.')
    narrator.narrate(`Open this page in a browser: ${page.url}`, { page: page.url })
    narrator.narrate('Ctrl-C stops it.', {})
    stage.isOpen = true
    await new Promise<never>(() => undefined)
  }
  const open = async (phone: PhoneName): Promise<Edge> => {
    const options = { url: page.urlOf(phone), person: 'ann', keep: [PREFIX], token }
    const edge = await openEdge({ ...options, directory: join(stage.directory, phone) })
    stage.cleanups.push(async () => edge.close())
    return edge
  }
  await runScript([await open('phone-1'), await open('phone-2')], page, space, narrator)
}

async function runScript(phones: Phones, page: TrainPage, space: AvailableSpace, narrator: Narrator): Promise<void> {
  const [first, second] = phones
  const untilBoth = async (description: string, isTrue: (phone: Edge) => boolean): Promise<boolean> =>
    until(description, async () => phones.every(isTrue))
  const dinners = (): readonly (readonly string[])[] => phones.map((phone) => phone.register(DINNER).values)

  narrator.chapter('Two phones have the same notes.')
  await untilBoth('both phones have the notes', (phone) => phone.register(DINNER).value === FIRST_NOTES.dinner)
  narrator.narrate(`Both show “${FIRST_NOTES.dinner}”, from their own memory.`, { notes: dinners() })

  narrator.chapter('Both go into a tunnel.')
  for (const phone of ['phone-1', 'phone-2'] as const) page.setTunnel(phone, true)
  await untilBoth('both phones have no connection', ({ state }) => !state.online)
  const writes = [
    first.register(DINNER).put('Soup at eight'),
    first.counter(COFFEES).add(2),
    second.register(DINNER).put('Pizza at nine'),
    second.counter(COFFEES).add(1),
  ]
  await Promise.all(writes.map(async ({ kept }) => kept))
  expect(dinners().join('|') === 'Soup at eight|Pizza at nine', `the phones show ${dinners().join(' and ')}`)
  const unsent = phones.map(({ state }) => state.unsent)
  expect(unsent.join() === '2,2', `${unsent.join(' and ')} changes wait, and not 2 on each phone`)
  narrator.narrate(
    'Both change the same note, and count coffees. Each shows its own changes at once, and keeps them:',
    {
      inTunnel: dinners(),
      unsent,
    },
  )
  const titles = ['', 'note', 'coffees', 'not sent'].map((title) => ({ title, leaveOut: 0 }))
  const rows = phones.map((phone, i) => {
    const cells = [
      `phone ${i + 1}`,
      phone.register(DINNER).value ?? '',
      String(phone.counter(COFFEES).value),
      String(phone.state.unsent),
    ]
    return { cells: cells.map((text) => ({ text })) }
  })
  narrator.show(titles, rows)

  narrator.chapter('Both come out again.')
  for (const phone of ['phone-1', 'phone-2'] as const) page.setTunnel(phone, false)
  for (const phone of phones) phone.connect()
  await untilBoth('everything has arrived on both phones', (phone) => {
    const { length } = phone.register(DINNER).values
    return phone.state.unsent === 0 && length === 2 && phone.counter(COFFEES).value === 3
  })
  const [firstDinner, secondDinner] = dinners().map((texts) => texts.toSorted().join(' and '))
  expect(
    firstDinner === 'Pizza at nine and Soup at eight' && firstDinner === secondDinner,
    `the phones show ${firstDinner}, and ${secondDinner}`,
  )
  narrator.narrate(
    'Neither had seen what the other one wrote, so both phones now show both texts. There were 2 + 1 coffees.',
    {
      outside: dinners(),
      coffees: first.counter(COFFEES).value,
    },
  )

  narrator.chapter('One of them decides.')
  await first.register(DINNER).put('Soup at nine').sent
  await untilBoth('both phones show one text', (phone) => phone.register(DINNER).values.join() === 'Soup at nine')
  const { length } = await space.register(DINNER).all({ atMostStaleMs: 0 })
  expect(length === 1, `the servers have ${length} texts of the note`)
  narrator.narrate('It had seen both texts, so its next one replaces them everywhere: “Soup at nine”.', {
    decided: dinners(),
  })
}
