# shellcheck shell=bash disable=SC2034
# Lists the suites of the e2e and system tiers. .ci/lanes.sh runs them.

# An area is a list of paths. A directory includes its subdirectories, whereas * stays within one
# directory. A page of the manual belongs to the area whose suites run its examples.
declare -A areas=(
  [storage]='disk/ replication/internal/kv/ replication/seen/ replication/version/ test/support/volume/
    test/support/storesuite/'
  [cluster]='disk/ membership/ replication/ node/*.go node/backup/ node/client/ node/secret/ node/sleep/ node/verdict/
    node/internal/cluster/ node/internal/http/marker/ node/internal/health/status/ node/internal/memory/indexguard/
    node/internal/frontend/credentials/ node/internal/health/advice/ node/internal/health/deduplog/
    node/internal/health/machinetime/ node/internal/health/supervisor/
    node/internal/frontend/keyname/ test/*.go test/support/clock/
    test/support/membertest/ test/machines/ test/support/release/ go.mod'
  [server]='cmd/snakes/ node/*.go node/internal/ node/backupstore/ node/certs/ node/client/ node/keyfile/ node/osinfo/
    node/lockkey/ node/text/ node/textfile/ node/token/ node/docs/*.go node/docs/reference/api.md test/programs/ go.mod'
  [redis]='node/internal/ node/glob/ node/token/ cmd/snakes/redis/ test/redis/ test/support/release/
    node/docs/libraries.md node/docs/redis.md node/docs/queues.md'
  [pubsub]='node/pubsub.go node/internal/service/pubsub/ node/internal/service/keyevents/
    node/internal/http/api/pubsub.go node/internal/cluster/peer/ node/internal/cluster/lifecycle/pubsub.go
    cmd/snakes/check/'
  [packaging]='deploy/ cmd/snakes/ node/*.go node/certs/ node/osinfo/ node/secret/ node/textfile/ node/token/
    node/internal/cluster/addresses/ node/internal/cluster/aside/ node/internal/cluster/joincheck/
    node/internal/cluster/settings/ node/internal/cluster/shutdown/ node/internal/frontend/credentials/
    node/internal/health/advice/ node/internal/health/deduplog/ node/internal/health/supervisor/
    node/internal/health/machinetime/ node/internal/frontend/wire/ node/internal/frontend/errkind/
    node/internal/http/web/ test/deploy/ test/support/release/ go.mod
    node/docs/deployment.md node/docs/operations.md node/docs/security.md'
  [chart]='deploy/helm/ test/deploy/kubernetes/ node/docs/kubernetes.md'
  [binaries]='deploy/release/ go.mod'
)

# Each line below is a suite, followed by the areas that switch it on.
#
#   PACKAGE:WORD   the tests of the package whose names contain the word; the first such line wins
#   PACKAGE        all other tests of the package in that tier
#
# A suite also runs if its own package or test/support/cluster changed. A suite without areas always runs,
# and one marked "all" runs only with .ci/run all. With "all AREA", it also runs if that area differs
# from a base commit, but not merely because there is no base commit.
#
# Each tier has three lanes. They run one after another, so that builds never compete with clusters
# that expect timely replies. Suites start in the order of their list, so put the longest first.
#
#   cpu     builds and other CPU-bound work, which also fills the build cache for the later lanes
#   wait    clusters that mostly wait
#   alone   tests that saturate the machine and check the result

# The number of suites that run in parallel, chosen for two cores.
declare -A lane_width=([cpu]=3 [wait]=3 [alone]=1)

e2e_cpu='
  test/ui
  test/ui:Page
  test/bench
  test/programs
  cmd/snakes:BeyondTheSample
  node
'

e2e_wait='
  test
  test/redis
  test/faults
  test/machines
  cmd/snakes
  cmd/snakes/check
  cmd/snakes/load
  cmd/snakes/internal/job
  node/internal/redis
  test/support/cluster
  test/deploy/systemd
  test/support/readme
  test/scale
  test/smoke
'

e2e_alone='
  test/faults:Contending
'

# A regular run has a fault test for each guarantee, one job queue failover, and the upgrade from the previous
# release. Longer variants of these, packaging, scale and older releases run only with "all".
system_cpu='
  test/faults:CheckFindsEachPlantedBug  all
  test/faults:Planted                   all
  test/power:OutlivesItsBase            all
  test/power:EachMissingSync            all
  test/power:EmptiedFiles               all
  test/power:BehindFUSE                 all
  test/power:AbortedExt4                all
  test/deploy/release                   all
  test/support/release:Older            all
  test/support/clock                    all
  replication/model                     all
  node/internal/cluster/lifecycle/simulation:Planted all
  disk                                  all
  node/internal/database/engine         all
  test/programs                         all
  test/deploy/container                 all
  test/smoke                            all
  test/power:APowerCutLosesNothing      storage
  test/support/release                  cluster redis packaging
  node/internal/cluster/lifecycle/simulation cluster
  replication                           cluster
  test/deploy/manifests:Chart
  test/deploy/manifests                 packaging
  test/power                            storage
'

system_wait='
  test/deploy/upgrade                   cluster redis
  test/recovery                         cluster server
  test/programs/queues:BullMQFailsOver  cluster redis
  test/faults:InARollingUpgrade         pubsub
  test/faults:CheckFinds                all
  test/programs/queues:TwentyFaults     all
  test/faults:CheckOfOffers             cluster
  test/faults:UnderCommonFaults         cluster redis
  test/faults:ZonesOnThreeMembers       cluster redis
  test/faults:ThePreviousRelease        cluster
  test/faults                           all
  test/deploy/debian                    all
  test/deploy/upgrade:OlderReleases     all
  test/deploy/upgrade:WrongClocks       all
  test/deploy/upgrade:Skip              all
  test/recovery:Resynchronizing         all
  test/fulldisk                         storage
  test/disks                            storage
  test/disks:DegradedDisk               all
  test/redis                            all
  test/programs/queues                  all
  test/machines                         all
  test/deploy/join                      all
  test/deploy/systemd                   packaging
  test/deploy/machine                   all
  test/support/volume                   all
  test:Clock                            all
'

system_alone='
  test/deploy/kubernetes                all chart
  test/endurance:TwoLasting             cluster redis
  test/endurance                        all
  test/programs/queues:FailoverTimes    all
  test/programs/queues:BacklogOf        all
  test/redis:ValkeysOwn                 all
  test/recovery:Million                 all
  test/faults:OnSlowDisks               all
  test                                  all
  test/overload:Cache                   all
  test/overload:Burst                   all
  test/overload:MixedPressure           all
  test/overload                         all
  test/fairness                         all
  test/scale                            all
'
