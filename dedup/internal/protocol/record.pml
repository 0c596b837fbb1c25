/* A Spin model of one record: the store's rules (store/doc.go) together with the deliveries of the engine (machine.go).
 * The simulation tries many event orders in a large system; this model tries all of them in a small one.
 *
 * An owner is one delivery of the key, with its owner ID. A call that was sent may be applied at any later time, any
 * number of times or never, even after its owner is gone, and its reply may be lost. Leases and retentions may end at
 * any moment, and owners may crash.
 *
 * The model has no clock, only an order of events. An owner counts its lease from when it sent the call, so its lease
 * never ends later than the store's. Both end in one step here, which sets the owner's flag "expired".
 *
 * The store's clock may also jump past the end of a lease, without the owner's knowledge. A claim sees the jump in its
 * own reply and waits for a grace period (takeover.go). The model assumes that this period is long enough for a live
 * owner that renews immediately; TestAClockJumpRepeatsNoRunningHandler tries the real timing.
 *
 * MaxAttempts is left to the simulation, because counting runs per message would add too many states.
 *
 * model_test.go checks that the invariants hold, and that each MUTANT breaks the one it names. */

#define OWNERS 3
#define MAX_ATTEMPTS 2                          /* attempts that the model goes through */
#define NOBODY 255

mtype = { absent, consuming, released, consumed, dead };            /* the state of the record */
mtype = { idle, claiming, verifying, running, ending, ended };        /* the phase of an owner */
mtype = { silence, claimed, busy, done, is_dead, settled };            /* the store's reply to an owner */
mtype = { nothing, completes, releases, gives_back, dead_letters };          /* how an owner ends its claim */

/* The invariants, by their names in ARCHITECTURE.md: variables, so that spin prints the name of a broken one. */
hidden byte no_loss = 1, one_owner = 1, running_is_held = 1, unknown_is_no = 1;
hidden byte late_is_harmless = 1, done_stays_done = 1, released_stays_released = 1, attempts_count = 1;
#define holds(invariant, condition) assert(invariant && (condition))

/* The record. An owner ID is the index of its owner. */
mtype state = absent;
byte owner_id = NOBODY, attempt;
bool lease_over;
bool grace;                                     /* a jump has ended the lease, and its grace period is not over */

typedef Owner {
  mtype phase = idle;
  mtype answer = silence;                       /* the reply to the call that the owner waits for */
  mtype end = nothing;                          /* the settling call that was sent and may arrive at any time */
  bool renews;                                  /* a renewal was sent and may arrive at any time */
  bool expired;                                 /* the owner knows that its lease is over */
  bool took_over;                                   /* the claim took the key over from an earlier attempt */
  bool unprotected;                                    /* the handler runs without a claim: RunUnprotected */
}
Owner owner[OWNERS];
#define me         owner[i]
#define occupied(o) (owner[o].phase == verifying || owner[o].phase == running)
#define live(o)    (occupied(o) && !owner[o].expired && !owner[o].unprotected)

/* The ground truth for the invariants. The protocol never reads these variables. */
bool effect;                                    /* a handler has succeeded */
bool retained;                                      /* a complete was applied, and its retention has not ended */
byte grants, runs;                              /* attempts and handlers since the record was created */
byte released_by = NOBODY;                            /* the owner whose release the record remembers */

hidden byte o, holder;                          /* temporary variables of a single step */

/* ---- The store. Every rule is one step; i is the owner that calls. ---- */

/* The reply reaches an owner that waits for it, or gets lost. */
inline reply(to, text) {
  if
  :: me.phase == to && me.answer == silence ->
    me.answer = text; me.expired = false; me.took_over = (text == claimed && attempt > 1)
  :: true
  fi
}

inline become(s, t) { state = s; owner_id = t; lease_over = false; grace = false; released_by = NOBODY }

inline grant(n) {
  holds(done_stays_done, !retained);
  holds(released_stays_released, released_by != i);
#ifdef MUTANT_TAKE_OVER_WITHOUT_OWNER_ID           /* breaks one_owner */
  if :: n == 1 -> become(consuming, i) :: else -> become(consuming, owner_id) fi;
#else
  become(consuming, i);
#endif
#ifdef MUTANT_MARK_BEFORE_RUN                   /* breaks no_loss */
  state = consumed;
#endif
  attempt = n; grants++;
  reply(claiming, claimed)
}

inline take_over() {
  if
  :: attempt >= MAX_ATTEMPTS -> holds(attempts_count, grants >= MAX_ATTEMPTS); reply(claiming, busy)
  :: else -> grant(attempt + 1)
  fi
}

inline claim() {
  if
  :: state == absent -> grant(1)
  :: state == consuming && owner_id == i -> lease_over = false; grace = false; reply(claiming, claimed)
#ifdef MUTANT_LIVE_LEASE_IS_TAKEN_OVER          /* breaks one_owner */
  :: state == consuming && owner_id != i && !lease_over -> take_over()
#else
  :: state == consuming && owner_id != i && !lease_over -> reply(claiming, busy)
#endif
  :: state == consuming && owner_id != i && lease_over && !grace -> take_over()
#ifdef MUTANT_ONLY_HEARTBEATS_SEE_A_JUMP        /* breaks one_owner */
  :: state == consuming && owner_id != i && grace -> take_over()
#endif
  :: state == consuming && owner_id != i && grace -> reply(claiming, busy)
#ifdef MUTANT_RELEASED_CLAIM_IS_GRANTED          /* breaks released_stays_released */
  :: state == released -> take_over()
#else
  :: state == released && owner_id == i -> skip             /* a late duplicate of a released claim is rejected */
  :: state == released && owner_id != i -> take_over()
#endif
#ifdef MUTANT_DONE_IS_CLAIMED                   /* breaks done_stays_done */
  :: state == consumed -> grant(1)
#else
  :: state == consumed -> reply(claiming, done)
#endif
  :: state == dead -> reply(claiming, is_dead)
  fi
}

inline renew() {
  if
#ifdef MUTANT_RENEWAL_BY_ANYBODY                /* breaks late_is_harmless */
  :: state == consuming -> become(consuming, i)
#else
  :: state == consuming && owner_id == i -> lease_over = false; grace = false
#endif
  :: else
  fi
}

inline complete() {
  retained = true;
#ifdef MUTANT_COMPLETE_IS_FENCED                /* breaks done_stays_done */
  if :: state == consuming && owner_id == i -> become(consumed, NOBODY); attempt = 0 :: else fi;
#else
  become(consumed, NOBODY); attempt = 0;
#endif
  reply(ending, settled)
}

/* "Not the owner" also counts as a successful release, because no claim is left. */
inline release() {
  if
#ifdef MUTANT_RELEASE_IS_UNFENCED               /* breaks late_is_harmless */
  :: state == consuming ->
#else
  :: state == consuming && owner_id == i ->
#endif
    become(released, i); released_by = i;
    if :: me.end == gives_back -> attempt--; grants-- :: else fi
#ifdef MUTANT_RELEASE_SUBTRACTS_AGAIN           /* breaks attempts_count */
  :: state == released && owner_id == i && me.end == gives_back && attempt > 0 -> attempt--
#endif
  :: else
  fi;
  reply(ending, settled)
}

inline dead_letter() {
  if :: state == consuming && owner_id == i -> become(dead, NOBODY) :: else fi;
  reply(ending, settled)
}

/* ---- The network: what was sent may arrive. ---- */

#define remember_holder() holder = (state == consuming -> owner_id : NOBODY)

inline holder_is_undisturbed() {
  if
  :: holder != NOBODY && holder != i && live(holder) ->
    holds(late_is_harmless, state == consuming && owner_id == holder)
  :: else
  fi
}

proctype network(byte i) {
end:
  do
  :: atomic { me.phase != idle -> claim() }
  :: atomic { me.renews -> remember_holder(); renew(); holder_is_undisturbed() }
  :: atomic { me.end == completes -> holds(running_is_held, me.phase != running); complete() }
  :: atomic { me.end == releases || me.end == gives_back -> holds(running_is_held, me.phase != running);
      remember_holder(); release(); holder_is_undisturbed() }
  :: atomic { me.end == dead_letters -> remember_holder(); dead_letter(); holder_is_undisturbed() }
  od
}

/* ---- Time. ---- */

inline expire(t) { if :: live(t) || owner[t].answer == claimed -> owner[t].expired = true :: else fi }

proctype clock() {
end:
  do
  :: atomic { state == consuming && !lease_over -> lease_over = true; expire(owner_id) }
  :: atomic { state == consuming && !lease_over -> lease_over = true; grace = true }        /* the store's clock jumps */
#ifdef MUTANT_NO_RENEWAL_AFTER_A_JUMP           /* breaks one_owner */
  :: atomic { grace -> grace = false }
#else
  :: atomic { grace -> grace = false; expire(owner_id) }       /* an owner that has not renewed is gone or frozen */
#endif
  :: atomic { state != absent && (state != consuming || lease_over) ->    /* a retention ends; it is longer than any lease */
      for (o : 0 .. OWNERS - 1) { expire(o) }
      become(absent, NOBODY); attempt = 0; retained = false; grants = 0; runs = 0 }
  od
}

/* ---- The owner. ---- */

inline start() {
  holds(unknown_is_no, me.answer == claimed);
  for (o : 0 .. OWNERS - 1) { holds(one_owner, o == i || !live(o)) }
  runs++;
  holds(attempts_count, runs <= MAX_ATTEMPTS);
  me.phase = running; me.answer = silence; me.took_over = false
}

inline leave(p) { me.phase = p; me.answer = silence; me.expired = false; me.took_over = false; me.unprotected = false }

inline finish(e) { me.end = e; leave(ending) }

inline acknowledge() { holds(no_loss, effect); leave(ended) }

proctype deliver(byte i) {
end:
  do
  :: atomic { me.phase == idle -> me.phase = claiming }

  :: atomic { me.phase == claiming && me.answer == claimed && !me.expired -> start() }
  :: atomic { me.phase == claiming && me.answer == claimed && !me.expired && me.took_over -> me.phase = verifying }
#ifdef MUTANT_LEASE_COUNTS_FROM_THE_ANSWER      /* breaks one_owner */
  :: atomic { me.phase == claiming && me.answer == claimed && me.expired -> me.expired = false; start() }
#else
  :: atomic { me.phase == claiming && me.answer == claimed && me.expired -> me.answer = silence }
#endif
#ifdef MUTANT_SILENCE_IS_A_GRANT                /* breaks unknown_is_no */
  :: atomic { me.phase == claiming && me.answer == silence -> start() }
#endif
  :: atomic { me.phase == claiming && me.answer == silence -> me.unprotected = true; me.phase = running }
  :: atomic { me.phase == claiming && (me.answer == silence || me.answer == claimed) -> finish(gives_back) }
  :: atomic { me.phase == claiming && me.answer == done -> acknowledge() }
  :: atomic { me.phase == claiming && (me.answer == busy || me.answer == is_dead) -> leave(ended) }

  :: atomic { me.phase == verifying && effect -> finish(completes) }
  :: atomic { me.phase == verifying && !effect && !me.expired -> start() }
  :: atomic { me.phase == verifying -> finish(gives_back) }

  :: atomic { occupied(i) && !me.unprotected && !me.renews -> me.renews = true }
  :: atomic { me.phase == running -> effect = true; finish(completes) }
  :: atomic { me.phase == running -> finish(releases) }
  :: atomic { me.phase == running && !me.unprotected -> finish(dead_letters) }
#ifdef MUTANT_RELEASE_BEFORE_RETURN             /* breaks running_is_held */
  :: atomic { me.phase == running -> me.end = releases }
#endif

  :: atomic { me.phase == ending && me.answer == settled && me.end == completes -> acknowledge() }
  :: atomic { me.phase == ending && me.answer == settled && me.end != completes -> leave(ended) }

  :: atomic { me.phase != idle && me.phase != ended -> leave(ended) }    /* it crashes, or gives up */
  od
}

init {
  byte i;
  atomic {
    run clock();
    for (i : 0 .. OWNERS - 1) { run network(i); run deliver(i) }
  }
}
