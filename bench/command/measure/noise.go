package measure

import "math"

const (
	// falseAlarm is the probability that a sweep of settings without any effect reports a difference.
	falseAlarm = 0.05
	// effectMin is the smallest ratio of throughputs that is worth acting on.
	effectMin = 1.05
)

// contrast compares the throughput of a sweep's points.
type contrast struct {
	means []float64 // of each point's log throughput
	// margin is the smallest difference of two means that exceeds the noise. It is infinite with only one round.
	margin float64
}

// newContrast analyzes rates[point][round] as a randomized block design on log throughput. The rounds are the blocks,
// so drift that affects a whole round is not counted as noise. The margin is Student's t with a Bonferroni correction
// for comparing every other point with one baseline.
func newContrast(rates [][]float64) contrast {
	points, rounds := len(rates), len(rates[0])
	c := contrast{means: make([]float64, points), margin: math.Inf(1)}
	roundMeans, grandMean := make([]float64, rounds), 0.0
	for p, row := range rates {
		for r, rate := range row {
			c.means[p] += math.Log(rate) / float64(rounds)
			roundMeans[r] += math.Log(rate) / float64(points)
			grandMean += math.Log(rate) / float64(points*rounds)
		}
	}
	freedom := (points - 1) * (rounds - 1)
	if freedom == 0 {
		return c
	}
	squares := 0.0
	for p, row := range rates {
		for r, rate := range row {
			residual := math.Log(rate) - c.means[p] - roundMeans[r] + grandMean
			squares += residual * residual
		}
	}
	standardError := math.Sqrt(2 * squares / float64(freedom) / float64(rounds))
	c.margin = max(math.Log(effectMin), criticalT(falseAlarm/float64(points-1), freedom)*standardError)
	return c
}

// ratio returns the geometric mean of point p's throughput over the baseline's.
func (c contrast) ratio(p, baseline int) float64 { return math.Exp(c.means[p] - c.means[baseline]) }

// faster reports whether point a beats point b by more than the noise.
func (c contrast) faster(a, b int) bool { return c.means[a]-c.means[b] > c.margin }

// criticalT returns the value that the absolute value of Student's t exceeds with probability alpha.
func criticalT(alpha float64, freedom int) float64 {
	low, high := 0.0, math.Pi/2
	for range 60 {
		if angle := (low + high) / 2; centralMass(angle, freedom) < 1-alpha {
			low = angle
		} else {
			high = angle
		}
	}
	return math.Sqrt(float64(freedom)) * math.Tan(low)
}

// centralMass returns P(|T| < sqrt(freedom) tan(angle)). With this substitution the density is proportional to
// cos(angle)^(freedom-1), whose integral has a reduction formula.
func centralMass(angle float64, freedom int) float64 {
	integral := func(to float64) float64 {
		sum, power := to, 0
		if freedom%2 == 0 {
			sum, power = math.Sin(to), 1
		}
		for power += 2; power < freedom; power += 2 {
			n := float64(power)
			sum = (math.Pow(math.Cos(to), n-1)*math.Sin(to) + (n-1)*sum) / n
		}
		return sum
	}
	return integral(angle) / integral(math.Pi/2)
}
