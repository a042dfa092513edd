/** Renders a simulation's trace as an interactive HTML page, or as a log for the ShiViz visualiser. */
import { readFileSync } from 'node:fs'
import {
  type CampaignPicture,
  type Case,
  type Film,
  pageOf,
  type ScenarioRun,
  shivizLines,
  type Span,
  wholeOf,
  type WholeRun,
} from '../../lab/index.ts'
import { buildOf } from './build-id.ts'

/** The output format: an HTML page, or the time span to export for ShiViz. */
export type TraceFormat = 'page' | Span

export type RenderedTrace = {
  readonly picture: string
  /** A summary of the run, for the campaign report. */
  readonly whole: WholeRun
}

export function renderTrace(
  shape: TraceFormat,
  film: Film,
  recorded: { readonly scenario: string; readonly given: Case },
  run: ScenarioRun,
): RenderedTrace {
  const picture = film.develop({ build: buildOf(), ...recorded }, run)
  const whole = wholeOf(picture)
  if (shape !== 'page') return { picture: `${[...shivizLines(picture, shape)].join('\n')}\n`, whole }
  return { picture: pageOf(picture, { script: part('viewer.js'), style: part('style.css') }), whole }
}

export function campaignPageOf(campaign: CampaignPicture): string {
  return pageOf(campaign, { script: part('campaign.js'), style: part('campaign-style.css') })
}

const part = (file: string): string => readFileSync(new URL(`../viewer/${file}`, import.meta.url), 'utf8')
